import { expect, it } from 'vitest';
import { receivesWrites, refusal, successor } from '../../src/daemon/full-disk-plan.ts';
import { examine } from '../../src/health/examine.ts';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import type { DiskReserve } from '../../src/protocol/disk-reserve.ts';
import type { Disk } from '../../src/protocol/resources.ts';
import { type Changes, factsWith, known } from '../ctl/doctor/facts.ts';

const MB = 1024 ** 2;
const ROOMY: DiskReserve = {
  use: 'data',
  bytes: 128 * MB,
  heldBytes: 128 * MB,
  usableBytes: 500 * MB,
  lackingBytes: 0,
  totalBytes: 1000 * MB,
};
const NEARLY = { ...ROOMY, usableBytes: 50 * MB };
const FULL = { ...ROOMY, heldBytes: 64 * MB, usableBytes: 0, lackingBytes: 40 * MB };
const SPENT = { ...FULL, heldBytes: 0 };
const DISK: Disk = {
  mount: '/srv',
  uses: ['data', 'wal'],
  freeBytes: 90 * MB,
  usedBytes: 910 * MB,
  inodes: null,
  growth: { present: null, over3Minutes: null, over30Minutes: null },
  holders: [{ kind: 'tables', name: '/srv/data', bytes: 700 * MB }],
};
const having = (disk: DiskReserve) => ({
  resources: { disks: known([DISK]), reserve: { disks: [disk], refuses: refusal([disk], null) } },
});

function cluster(standby: DiskReserve, changes: Changes = {}): ClusterStatus {
  const { status } = factsWith({
    ...changes,
    standby: {
      ...having(standby),
      state: 'streaming',
      replication: { lagBytes: 0 },
      ...changes.standby,
    },
  });
  if (!status.known) throw new Error(status.why);
  return status.value;
}

it.each([
  ['both have room', NEARLY, NEARLY, null],
  ['its own disk is full', FULL, ROOMY, 'writes'],
  ['it filled up again', SPENT, ROOMY, 'clients'],
  ['the standbys filled up just before it', NEARLY, FULL, 'writes'],
  ['the standbys filled up again', FULL, SPENT, 'clients'],
  ['only the standbys filled up again', NEARLY, SPENT, 'writes'],
  ['only the standbys lack room', ROOMY, FULL, null],
])('what a primary refuses when %s', (_when, own, standby, refused) => {
  expect(refusal([own], cluster(standby))).toBe(refused);
});

it('a standby keeps the last part of its reserve only while the primary accepts writes', () => {
  const receives = (primary: NonNullable<Changes['primary']>) =>
    receivesWrites(cluster(FULL, { primary, status: { source: 'n2' } }));
  expect([having(ROOMY), having(FULL), { server: null }].map(receives)).toEqual([
    true,
    false,
    false,
  ]);
});

it('a full primary switches over only if the cause stays behind', () => {
  const slot = {
    name: 'dead',
    type: 'physical',
    active: false,
    lost: false,
    retainedBytes: 300 * MB,
  } as const;
  expect(successor([FULL], cluster(ROOMY))).toBe('n2');
  expect(successor([FULL], cluster(NEARLY))).toBeNull();
  expect(successor([{ ...FULL, lackingBytes: 0 }], cluster(ROOMY))).toBeNull();
  const obstacles: Changes[] = [
    { primary: { server: { archive: { state: 'failing' } } } },
    { primary: { server: { slots: [slot] } } },
    { standby: { replication: { lagBytes: 400 * MB } } },
    { standby: { promotion: { eligible: false } } },
    { status: { paused: true } },
  ];
  for (const changes of obstacles)
    expect(successor([FULL], cluster(ROOMY, changes)), JSON.stringify(changes)).toBeNull();
});

it('a used reserve is a finding with its cause and what must be freed', () => {
  const { findings } = examine(factsWith({ primary: having(SPENT), standby: having(NEARLY) }));
  const full = findings.filter(({ id }) => id === 'disk.full');
  expect(full).toMatchObject([{ member: 'n1', subject: '/srv', severity: 'error' }]);
  expect(JSON.stringify(full)).toMatch(
    /tables and indexes.*refuses clients.*sudo -u postgres psql.*read_only = off.*40 MB more/,
  );
});
