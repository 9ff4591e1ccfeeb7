/** The ledger's jobs, and which changes void their passes. */
import { appendFileSync, cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { JOBS } from '../../scripts/ci/jobs.ts';
import { keysIn } from '../../scripts/ci/keys.ts';
import { find, ROOT } from '../support/files.ts';
import { Scratch } from './ci-scratch.ts';

it('the jobs have every test file, and only files that exist', () => {
  const named = new Set(JOBS.flatMap(({ files }) => files));
  expect([...named].sort()).toEqual(find('test/**/*.test.ts'));
});

it('the jobs have different names, and inputs that exist', () => {
  expect(new Set(JOBS.map(({ name }) => name)).size).toBe(JOBS.length);
  const inputs = new Set(JOBS.flatMap(({ inputs = [] }) => inputs));
  expect([...inputs].filter((glob) => find(glob).length === 0)).toEqual([]);
});

describe('a changed line', () => {
  let scratch: Scratch;
  let before: string[];
  const keys = () => JOBS.map(keysIn(scratch.root));

  beforeAll(() => {
    scratch = new Scratch();
    for (const path of ['test', 'docs', 'scripts', 'vitest.config.ts'])
      cpSync(join(ROOT, path), scratch.path(path), { recursive: true });
    for (const file of [
      'src/a.ts',
      'bin/a',
      'deploy/a',
      'package-lock.json',
      '.ci/ledger.json',
      'out/ignored',
    ])
      scratch.write(file, '');
    before = keys();
  }, 60_000);
  afterAll(() => scratch.remove());

  function voidedBy(file: string): string[] {
    const text = scratch.read(file);
    onTestFinished(() => writeFileSync(scratch.path(file), text));
    appendFileSync(scratch.path(file), '\n// changed');
    return keys().flatMap((key, index) => (key === before[index] ? [] : `${JOBS[index]?.name}`));
  }

  it.each([
    'src/a.ts',
    'bin/a',
    'deploy/a',
    'scripts/env/test.sh',
    'package-lock.json',
    'test/support/violations.ts',
  ])('in %s voids every pass', (file) => expect(voidedBy(file)).toHaveLength(JOBS.length));

  it.each([
    ['test/notify/notify.real.test.ts', ['test/notify/notify.real.test.ts']],
    ['test/e2e/cluster/zones.real.test.ts', ['test/e2e/cluster/zones.real.test.ts']],
    ['test/backup/time-text.test.ts', ['unit']],
    ['.ci/ledger.json', []],
    ['out/ignored', []],
  ])('in %s voids only %j', (file, names) => expect(voidedBy(file)).toEqual(names));

  it.each([
    ['docs/guide/second-site.md', 'test/machines/sites/sites.real.test.ts'],
    ['docs/guide/docker-hosts.md', 'hosts'],
    ['docs/guide/getting-started.md', 'tutorial-start'],
    ['test/e2e/containers/machine.Dockerfile', 'one-hour'],
    ['test/model/takeover.pml', 'test/model/takeover.sim.test.ts'],
    ['test/sim/timeline.ts', 'test/sim/tests/mutants.sim.test.ts'],
    ['test/support/lab/writer.ts', 'takeovers'],
  ])('in %s voids %s, which uses it', (file, name) => {
    const voided = voidedBy(file);
    expect(voided).toContain(name);
    expect(voided).not.toContain('unit-as-root');
  });
});
