/** When a machine gives up etcd's data. */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Sample } from '../../../src/machines/etcd/comparison.ts';
import {
  describeFault,
  pruneAside,
  readEtcdFile,
} from '../../../src/machines/etcd/data-directory.ts';
import {
  mayPruneAside,
  type OwnMember,
  peerWithQuorum,
  replacementOf,
} from '../../../src/machines/etcd/discard-rules.ts';
import { recordDisk } from '../../../src/machines/etcd/disk.ts';
import { foundEtcd, prepareEtcd } from '../../../src/machines/etcd/prepare.ts';
import { type Layout, layoutOf } from '../../../src/machines/layout.ts';
import type { Machine } from '../../../src/machines/settings.ts';

const VOTERS = ['db1', 'db2', 'db3'];
const NO_QUORUM = { laterRevision: null };
const sample = (address: string, more: Partial<Sample> = {}): Sample => ({
  ...{ address, id: address, clusterId: '1', learner: false, voters: VOTERS },
  ...{ index: 9, revision: 9, laterRevision: 9, digests: { 9: 'same' }, ...more },
});
const ignore = (): void => undefined;

it.each<[string, Sample[], string | undefined]>([
  ['no peer answers', [], undefined],
  ['no peer has a quorum', [sample('db2', NO_QUORUM)], undefined],
  ['one peer has a quorum', [sample('db2', NO_QUORUM), sample('db3')], 'db3'],
])('finds the obstacle to founding etcd if %s', (_case, others, obstacle) => {
  expect(peerWithQuorum(others)?.address).toBe(obstacle);
});

it.each<[string, Sample[], boolean]>([
  ['its member does not answer', [sample('db2'), sample('db3')], false],
  ['its member has no quorum', [sample('db1', NO_QUORUM)], false],
  [
    'a member is contradicted',
    [sample('db1'), sample('db2'), sample('db3', { digests: { 9: 'other' } })],
    false,
  ],
  ['all agree', VOTERS.map((one) => sample(one)), true],
  [
    'its member is a learner',
    [sample('db1', { ...NO_QUORUM, learner: true }), sample('db2')],
    true,
  ],
])(
  'deletes the data that were set aside only while they are not needed: %s',
  (_case, samples, deletes) => {
    expect(mayPruneAside('db1', samples)).toBe(deletes);
  },
);

it.each<[string, Partial<OwnMember>, string]>([
  ['has lost its data', {}, 'remove'],
  ['has not run yet', { hasRun: false }, 'nothing'],
  [
    'has not run yet, and has wrong data',
    { hasRun: false, fault: { kind: 'wrong', reason: '' } },
    'remove',
  ],
  ['lacks its disk', { hasDiskProblem: true }, 'nothing'],
  ['was stopped by the operator', { launcherRuns: false }, 'nothing'],
  ['is the only voter', { voters: ['db1'] }, 'report'],
])('decides about the replacement of a member that %s', (_case, change, expected) => {
  const fault = { kind: 'missing', reason: '' } as const;
  const usual = { address: 'db1', fault, hasRun: true, hasDiskProblem: false, launcherRuns: true };
  expect(replacementOf({ ...usual, voters: VOTERS, ...change }).do).toBe(expected);
});

describe('with real files', () => {
  function askedToFound(): Layout {
    const layout = layoutOf(mkdtempSync(join(tmpdir(), 'tenure-etcd-discards-')));
    onTestFinished(() => rmSync(layout.root, { recursive: true }));
    for (const folder of [layout.etc, join(layout.etcdData, 'first')])
      mkdirSync(folder, { recursive: true });
    writeFileSync(layout.etcd, 'name: db1\n');
    writeFileSync(layout.foundEtcd, '');
    return layout;
  }

  it('deletes a request to found etcd, and keeps the data, if a peer has a quorum', async () => {
    const layout = askedToFound();
    const file = await readEtcdFile(layout);
    expect(await foundEtcd({ layout } as Machine, file, [sample('db2')], ignore)).toBe(false);
    expect([existsSync(layout.foundEtcd), readdirSync(layout.etcdData)]).toEqual([
      false,
      ['first'],
    ]);
  });

  it('keeps the newest five directories that were set aside', async () => {
    const layout = askedToFound();
    const days = [1, 2, 3, 4, 5, 6, 7];
    const aside = (day: number): string => join(layout.etcdData, `first.aside-2026010${day}`);
    for (const day of days) mkdirSync(aside(day));
    await pruneAside(layout, ignore);
    expect(days.filter((day) => !existsSync(aside(day)))).toEqual([1, 2]);
  });

  it('does not found etcd while its own disk is not mounted', async () => {
    const layout = askedToFound();
    // Any mount point can stand for the disk at the time when it was mounted.
    await recordDisk({ ...layout, etcdData: '/' });
    expect(await describeFault(layout)).toContain('is not mounted');
    const lines: string[] = [];
    const preparing = prepareEtcd(layout, (line) => lines.push(line));
    await expect.poll(() => lines).toEqual([expect.stringContaining('member waits')]);
    writeFileSync(layout.removed, '');
    expect([await preparing, readdirSync(layout.etcdData)]).toEqual([false, ['first']]);
  });
});
