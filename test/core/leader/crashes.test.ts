/** Backend crashes that the postmaster survives, and when a primary that keeps crashing stays the leader. */
import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Observation, PostgresFacts } from '../../../src/core/model/model.ts';
import { after, down, look, up } from '../../support/cycles.ts';
import * as given from '../observations.ts';
import { members, sender } from '../sync/synchronous-scenes.ts';

const serving = (checkpointerPid: number): PostgresFacts =>
  given.running(given.primarySql({ checkpointerPid, walSenders: [sender('n2')] }));
const unresponsive = { ...serving(1), sql: given.unknown('terminating connection') };
const recovering = {
  ...unresponsive,
  control: given.known(given.control({ state: 'in crash recovery' })),
};

it.each<[string, PostgresFacts[], number[]]>([
  ['a recovery between two cycles', [serving(1), serving(2)], [1]],
  ['a long recovery, once', [serving(1), unresponsive, recovering, recovering, serving(2)], [2]],
  ['no terminated session', [serving(1), unresponsive, serving(1)], []],
  ['no restart by hand', [serving(1), { ...serving(2), postmaster: up(7).postmaster }], []],
])('counts %s', (_what, servers, crashes) => {
  expect(after(servers.map((server, at) => look(at, server))).crashes).toEqual(crashes);
});

const tenure = { version: '1', incarnation: null, crashLoop: true } as const;
const shared = given.known(given.cluster({ members: members(given.member('n3', { tenure })) }));
const job = given.ended('handover', false);

it.each<[string, Partial<Observation>, string]>([
  ['a standby streams', {}, 'lead.crash-loop-switchover'],
  ['no standby streams', { postgres: up(1) }, 'lead.steady'],
  ['the cluster is paused', { settings: given.settings({ paused: true }) }, 'paused.keep'],
  ['the switchover was refused', { job }, 'lead.steady'],
  ['the switchover failed after the stop', { job, postgres: down }, 'lead.restart-in-place'],
  ['the last primary crashed too', { cluster: shared }, 'lead.steady'],
  ['the same, of the postmaster', { cluster: shared, postgres: down }, 'lead.restart-in-place'],
])('after the third crash, when %s', (_what, change, rule) => {
  const crashes = [9000, 5000, 1000].map((ago) => given.NOW - ago);
  const memory = given.memory({ lastRole: 'primary', crashes });
  expect(decide(given.leader({ postgres: serving(4), memory, ...change })).rule).toBe(rule);
});
