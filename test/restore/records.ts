import type { RestoreRequest, RestoreSwitch } from '../../src/core/model/restore.ts';

export const SYSTEM = '7000000000000000001';
const point = { target: { kind: 'end' }, given: '{"end":true}', text: 'noon' } as const;
const change = { id: 'r', system: SYSTEM, point, source: 'n2' };

export const PREVIEW: RestoreRequest = { ...change, phase: 'preview', timeline: 12, psql: 'psql' };

/** A restore that lacks only `--finish`. n1 was the primary before it. */
export const SWITCHED: RestoreSwitch = {
  ...change,
  timeline: 12,
  folder: 'restored',
  at: '2030-01-01T00:00:00.000Z',
  keepers: ['n1'],
  waiting: [],
  served: true,
  finished: false,
};
