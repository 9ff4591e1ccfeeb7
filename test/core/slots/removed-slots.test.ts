/** When a former permanent slot is dropped. */
import { expect, it } from 'vitest';
import type { ClusterView } from '../../../src/core/model/model.ts';
import type { Situation } from '../../../src/core/situation.ts';
import { wantedSlots } from '../../../src/core/slots/slots.ts';
import * as given from '../observations.ts';

function dropped(config: ClusterView['config']): readonly string[] {
  const slots = ['backup', 'manual'].map((name) => ({
    name,
    type: 'physical' as const,
    active: false,
    restartLsn: 100,
  }));
  const observation = given.leader({ memory: given.memory({ configuredSlots: ['backup'] }) });
  const scene = { observation, cluster: given.cluster({ config }), sql: { slots } };
  return wantedSlots(scene as unknown as Situation)?.drop ?? [];
}

it.each([
  [{}, ['backup']],
  [{ slots: { other: {} } }, ['backup']],
  [{ slots: [] }, ['backup']],
  [{ slots: 'backup' }, []],
  [{ slots: ['backup'] }, []],
  [{ slots: { backup: { type: 'phisical' } } }, []],
  [{ permanent_slots: { backup: null } }, []],
])('/config %j drops %j', (values, names) => {
  expect(dropped({ kind: 'valid', values, modRevision: 1 })).toEqual(names);
});

it('a missing /config drops nothing', () => {
  expect(dropped({ kind: 'absent' })).toEqual([]);
});
