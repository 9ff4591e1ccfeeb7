import type { UpgradeRecord } from '../../../../src/core/model/upgrade.ts';

/** An upgrade that lacks only `--finish`. */
export const SWITCHED: UpgradeRecord = {
  id: 'u',
  phase: 'switched',
  rollback: false,
  former: { version: 15, system: '15' },
  target: { version: 17, system: '17' },
  source: 'n1',
  keeper: 'n3',
  standbys: ['n2', 'n3'],
  ready: ['n1', 'n2', 'n3'],
  statistics: 'rebuilt',
  switchedAt: '2030-01-01T00:00:00.000Z',
};
