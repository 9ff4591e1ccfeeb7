/**
 * Types "Migrating from Patroni" under a writer. A row is one cluster, and varies the versions, the store, the files and
 * the replication mode together. The rows of the machines' Debian release run; each test builds on the previous one.
 * A row runs alone with `-t '^NAME'`, so no name may be the beginning of another.
 */
import { execa } from 'execa';
import { describe } from 'vitest';
import { needs } from '../../support/needs.ts';
import { AdoptionScene } from './adoption-checks.ts';
import {
  testContinuedCommands,
  testKilledInit,
  testKilledJoin,
  testKilledSwitch,
  testLostPrimaries,
} from './adoption-faults.ts';
import { testTheAdoption, testTheRefusal, testTheWholeProduct } from './adoption-guide.ts';
import {
  testAutobaseLeftovers,
  testChangesBeforeRollback,
  testHandWrittenFiles,
  testSharedEtcd,
  testZooKeeper,
} from './adoption-variants.ts';
import { told } from './composed.ts';
import type { Kind } from './former-cluster.ts';

interface Row {
  readonly name: string;
  readonly debian: 12 | 13;
  readonly kind: Kind;
  readonly parts: readonly ((scene: AdoptionScene) => void)[];
}

const FOR_FAULTS: Kind = {
  files: 'autobase',
  store: 'etcd3',
  withoutArchive: true,
  // Each adoption and each rollback waits for Patroni's loop several times.
  dynamic: { synchronous_mode: true, loop_wait: 3 },
};

const ROWS: readonly Row[] = [
  {
    name: 'Autobase with the guide',
    debian: 13,
    kind: { files: 'autobase', store: 'etcd3' },
    parts: [testTheRefusal, testTheAdoption, testAutobaseLeftovers, testTheWholeProduct],
  },
  {
    name: 'Autobase with lost primaries',
    debian: 13,
    kind: FOR_FAULTS,
    parts: [testLostPrimaries, testChangesBeforeRollback],
  },
  {
    name: 'Autobase with a killed join',
    debian: 13,
    kind: FOR_FAULTS,
    parts: [testKilledJoin],
  },
  {
    name: 'Autobase with a killed switch',
    debian: 13,
    kind: FOR_FAULTS,
    parts: [testKilledSwitch],
  },
  {
    name: 'Autobase with a killed init',
    debian: 13,
    kind: FOR_FAULTS,
    parts: [testKilledInit, testContinuedCommands, testSharedEtcd],
  },
  {
    name: 'Tenure by hand',
    debian: 13,
    kind: { files: 'tenure', store: 'etcd3', dynamic: { synchronous_mode: true } },
    parts: [testHandWrittenFiles],
  },
  {
    name: 'Patroni 3 on ZooKeeper',
    debian: 12,
    kind: {
      files: 'patroni',
      store: 'zookeeper',
      dynamic: { synchronous_mode: true, synchronous_mode_strict: true },
    },
    parts: [testTheAdoption, testZooKeeper],
  },
];

const inImage = ['run', '--rm', '--network=none', told('TENURE_TEST_PATRONI')];
const { stdout: release } = await execa('docker', [...inImage, 'cat', '/etc/debian_version']);
const found = release.startsWith('12.') ? 12 : 13;

// describe.each would put the name in quotes.
for (const { name, debian, kind, parts } of ROWS)
  describe(name, needs(debian === found, `Debian ${debian}`), () => {
    const scene = new AdoptionScene('198.18.20.', kind);
    for (const part of parts) part(scene);
  });
