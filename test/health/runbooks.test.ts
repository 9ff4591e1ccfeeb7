/** Findings lead to their runbooks, in the status and in `doctor`. */
import { existsSync, globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { reportText } from '../../src/ctl/doctor/command.ts';
import { examineWithHistory } from '../../src/ctl/doctor/with-history.ts';
import { FINDING_IDS } from '../../src/health/checks/index.ts';
import { clusterHealth } from '../../src/protocol/health-schemas.ts';
import { RUNBOOKS, withRunbook } from '../../src/protocol/runbooks.ts';
import { type Changes, factsWith, known, UNKNOWN } from '../ctl/doctor/facts.ts';
import { Daemon } from './daemon.ts';

const root = join(import.meta.dirname, '../..');
const index = readFileSync(join(root, 'docs/guide/troubleshooting.md'), 'utf8');
const WRITES_STOPPED = 'docs/incidents/writes-stopped.md';
const NO_LEADER: Changes = { status: { leader: null }, facts: { leader: known(null) } };

it('the table has only declared findings, and the manual shows the same one', () => {
  const entries = Object.values(RUNBOOKS).flat();
  expect(entries.filter((one) => !FINDING_IDS.includes(one.split(' ')[0] ?? ''))).toEqual([]);
  const rows = index.matchAll(/^\| (`[a-z]+\.[a-z-]+`.*) \| \[.*\]\((.*)\) \|$/gm);
  const shown = [...rows].map(([, findings = '', link = '']) => [
    join('docs/guide', link),
    findings.replaceAll('` for `', ' ').replaceAll('`', '').split(', '),
  ]);
  expect(Object.fromEntries(shown)).toEqual(RUNBOOKS);
});

it('the index leads to every runbook', () => {
  const pages = globSync('incidents/*.md', { cwd: join(root, 'docs') });
  expect(pages).toContain('incidents/etcd-down.md');
  expect(pages.filter((page) => !index.includes(`(../${page})`))).toEqual([]);
});

it.each([
  ['services.stopped', 'tenure-etcd', 'docs/incidents/etcd-down.md'],
  ['services.stopped', 'tenure-machine', undefined],
  ['slots.idle', 'reports', 'docs/incidents/disk-filling.md'],
  ['settings.differ', undefined, undefined],
])('%s with the subject %s leads to %s', (id, subject, page) => {
  const finding = { id, subject, member: null, problem: '', impact: '', remedy: [] };
  expect(withRunbook({ ...finding, severity: 'error' })).toEqual({
    ...finding,
    severity: 'error',
    runbook: page,
  });
});

it('the status names the runbook, also for a reader that parses it', () => {
  const daemon = new Daemon();
  daemon.sees(30, NO_LEADER);
  expect(clusterHealth().parse(daemon.health).findings).toContainEqual(
    expect.objectContaining({ id: 'failover.no-leader', runbook: WRITES_STOPPED }),
  );
});

it.each<Changes>([NO_LEADER, { facts: { leader: known(null), status: UNKNOWN } }])(
  'doctor prints where the runbook is, with or without a status (%#)',
  (changes) => {
    const report = examineWithHistory(factsWith(changes));
    expect(report.findings).toContainEqual(expect.objectContaining({ runbook: WRITES_STOPPED }));
    const [, path = ''] = /^ {2}Runbook: (\/.*writes-stopped\.md)$/m.exec(reportText(report)) ?? [];
    expect(existsSync(path)).toBe(true);
  },
);
