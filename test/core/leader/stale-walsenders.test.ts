/** A walsender is terminated only when it is silent and its member no longer uses it. */
import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Member, WalSenderFacts } from '../../../src/core/model/model.ts';
import { after, look } from '../../support/cycles.ts';
import * as given from '../observations.ts';
import { members, sender } from '../sync/synchronous-scenes.ts';

interface Scene {
  readonly forMs?: number;
  readonly member?: Partial<Member>;
  readonly always?: Partial<WalSenderFacts>;
  readonly later?: Partial<WalSenderFacts>;
  readonly paused?: boolean;
}

it.each<[string, boolean, Scene]>([
  ['behind and silent for 5 s', true, {}],
  ['the same in pause', true, { paused: true }],
  ['the same while catching up', true, { always: { state: 'catchup' } }],
  ['idle and silent for 15 s', true, { always: { flushLsn: 5000 }, forMs: 15_000 }],
  ['idle between two replies', false, { always: { flushLsn: 5000 }, forMs: 10_000 }],
  ['silent for 4 s', false, { forMs: 4000 }],
  ['waiting at the end of a timeline', false, { always: { state: 'startup', slotName: null } }],
  ['flushing slowly', false, { later: { flushLsn: 4001 } }],
  ['replying without flushing', false, { later: { repliedAt: 'later' } }],
  ['still used by its member', false, { member: { replicationState: 'streaming' } }],
  ['of a member whose state is unknown', false, { member: { position: null } }],
  ['of a member that is cloning', false, { member: { state: 'creating replica' } }],
  ['on another slot', false, { always: { slotName: 'subscription' } }],
])('%s: terminated is %s', (_what, terminated, scene) => {
  const { forMs = 5000, paused = false } = scene;
  const server = (change?: Partial<WalSenderFacts>) => {
    const walSenders = [sender('n2', { flushLsn: 4000, ...scene.always, ...change })];
    return given.running(given.primarySql({ walSenders }));
  };
  const postgres = server(scene.later);
  const memory = after([look(given.NOW - forMs, server()), look(given.NOW, postgres)]);
  const n2 = given.member('n2', { replicationState: null, ...scene.member });
  const cluster = given.known(given.cluster({ members: members(n2) }));
  const settings = given.settings({ paused });
  const { steps } = decide(given.leader({ postgres, memory, cluster, settings }));
  expect(steps.some((step) => step.do === 'endSender')).toBe(terminated);
});
