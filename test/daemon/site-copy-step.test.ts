/** n1, n2 and n3 are to be cloned in this order. The order was written at revision 50. */
import { expect, it } from 'vitest';
import type { ClusterView, Member } from '../../src/core/model/cluster.ts';
import { parseTags } from '../../src/core/model/tags.ts';
import {
  awaitsFirstCopy,
  type SiteCopyFacts,
  siteCopyStep,
} from '../../src/daemon/site-copy-step.ts';
import * as given from '../core/observations.ts';

type Change = Partial<Omit<SiteCopyFacts, 'view' | 'system'>> &
  Partial<ClusterView> & { system?: string | null; isUnreadable?: true };

const [SAME, OLDER] = [given.SYSTEM, '7'];
const stopped = (name: string, change: Partial<Member> = {}): Member =>
  given.member(name, {
    state: 'stopped',
    replicationState: null,
    modRevision: 51,
    tenure: { version: '1', incarnation: null },
    ...change,
  });
const empty = (name: string, change: Partial<Member> = {}): Member =>
  stopped(name, { role: 'uninitialized', ...change });
const cloning = (name: string): Member => empty(name, { state: 'creating replica' });
const config = (values: Record<string, unknown>): Change => ({
  config: { kind: 'valid', values, modRevision: 3 },
});
const section = { standby_cluster: { host: 'shop' } };
const promoted = config({});
const elected: Change = { elected: { name: 'n1', leaseId: 'l', modRevision: 60 } };
const ledBy = (leader: Member, ...others: Member[]): Change => ({
  ...elected,
  name: 'n3',
  leader: { name: leader.name, leaseId: 'l', createRevision: 60, modRevision: 60 },
  members: [leader, ...others, stopped('n3')],
});
const renewed = given.member('n1', { role: 'standby_leader' });
const expired: Change = { isExpired: true };
const older: Change = { system: OLDER };
const movedAside: Change = { hasSwitched: true, system: null, formerSystem: SAME, keeps: true };

function factsOf(...changes: Change[]): SiteCopyFacts {
  const change: Change = Object.assign({}, ...changes);
  const { system = SAME, isUnreadable } = change;
  const view = given.leaderless({
    initialize: { kind: 'initialized', systemIdentifier: SAME, modRevision: 50 },
    members: ['n1', 'n2', 'n3'].map((name) => stopped(name)),
    ...config(section),
    ...change,
  });
  return {
    name: 'n1',
    order: { id: 'a', system: SAME, version: 17, members: ['n1', 'n2', 'n3'] },
    isExpired: false,
    hasSwitched: false,
    isHalfRewound: false,
    formerSystem: null,
    keeps: false,
    streams: false,
    justLeft: [],
    ...change,
    system: isUnreadable ? { known: false, why: 'I/O error' } : { known: true, value: system },
    view,
  };
}

it.each<[string, Change[], string]>([
  ['it is not the first', [{ name: 'n2' }], 'n1 is cloned first'],
  ['a later one is being cloned', [{ members: [stopped('n1'), cloning('n2')] }], 'n2 is cloned'],
  ['a later one has no data', [{ members: [stopped('n1'), empty('n2')] }], 'n2 is cloned first'],
  ['a later one runs', [{ members: [stopped('n1'), given.member('n2')] }], 'n2 has not stopped'],
  ['the first has just vanished', [{ name: 'n2', justLeft: ['n1'] }], 'n1 may be restarting'],
  [
    'no member could lead',
    [{ members: [stopped('n1', { tags: parseTags({ nofailover: true }) })] }],
    'nofailover',
  ],
  [
    'the leader from before the order has not reacted',
    [ledBy(renewed), { leader: given.cluster().leader }],
    'n1 still leads with the former data',
  ],
  ['the cluster is paused', [config({ ...section, pause: true })], 'tenurectl resume'],
  ['/config is missing', [{ config: { kind: 'absent' } }], '/config'],
  ['/initialize is missing', [{ initialize: { kind: 'absent' } }], '/initialize'],
  ['the new leader does not stream', [ledBy({ ...renewed, replicationState: null })], 'neither'],
  ['an earlier one waits for the new leader', [ledBy(renewed, stopped('n2'))], 'n2 is cloned'],
  ['an earlier one restarts', [ledBy(renewed), { justLeft: ['n2'] }], 'n2 is cloned first'],
  [
    'the order has expired, and /initialize names other data',
    [expired, older],
    'rejoin-site again',
  ],
  [
    'another is being cloned, even after the order has expired',
    [ledBy(renewed, cloning('n2')), expired, older],
    'n2 is cloned first',
  ],
  ['a promoted site has had newer data', [promoted, older, elected], 'newer data'],
  [
    'a member of a promoted site starts with newer data',
    [promoted, older, { members: [stopped('n1'), stopped('n2', { state: 'starting' })] }],
    'newer data',
  ],
])('a member keeps its data in place while %s', (_what, changes, why) => {
  expect(siteCopyStep(factsOf(...changes))).toEqual({
    do: 'wait',
    why: expect.stringContaining(why),
  });
});

it.each<[string, Member[], boolean]>([
  ['has stopped for the order', [stopped('n2')], true],
  ['is off', [], false],
  ['has published nothing since the order', [stopped('n2', { modRevision: 49 })], false],
  ['cannot start', [stopped('n2', { state: 'start failed' })], false],
  [
    'runs 0.5.0, and has deleted its data',
    [empty('n2', { tags: parseTags({ nostream: true }) })],
    false,
  ],
])('the first knows whether it can count on a member that %s', (_what, others, hasOtherCopy) => {
  expect(siteCopyStep(factsOf({ members: [stopped('n1'), ...others] }))).toEqual({
    do: 'replace',
    leader: null,
    hasOtherCopy,
  });
});

it.each<[string, string, Change[]]>([
  ['replace', 'the earlier members run again', [ledBy(renewed, given.member('n2'))]],
  ['replace', 'data of an older system, after the expiry', [ledBy(renewed), expired, older]],
  [
    'replace',
    'the same under a promoted leader',
    [ledBy({ ...renewed, role: 'primary', replicationState: null }), promoted, older],
  ],
  [
    'replace',
    'no data, even if the leader does not stream',
    [ledBy({ ...renewed, replicationState: null }), expired, { system: null }],
  ],
  ['finish', 'an expired order', [expired]],
  ['finish', 'an expired order and a new leader', [ledBy(renewed), expired]],
  ['finish', 'a promotion before its turn', [promoted]],
  [
    'nothing',
    'an expired order and unknown data',
    [ledBy(renewed), expired, { isUnreadable: true }],
  ],
  [
    'nothing',
    'an expired order and an unfinished rewind',
    [ledBy(renewed), expired, { system: null, isHalfRewound: true }],
  ],
  ['adopt', 'a promotion with only older data', [promoted, older]],
  ['nothing', 'a clone that is due', [movedAside]],
  ['nothing', 'a copy that does not stream yet', [movedAside, { system: SAME }]],
  ['finish', 'a copy that streams', [movedAside, { system: SAME, streams: true }]],
  ['undo', 'no copy at a promotion', [movedAside, promoted]],
  ['undo', 'no copy at the expiry', [movedAside, expired]],
  ['nothing', 'a complete copy at a promotion', [movedAside, promoted, { system: SAME }]],
  ['nothing', 'unknown data at a promotion', [movedAside, promoted, { isUnreadable: true }]],
  ['nothing', 'no copy, at a site that has led with new data', [movedAside, promoted, elected]],
  [
    'undo',
    'a site that went on with its former system',
    [
      movedAside,
      promoted,
      { keeps: false, formerSystem: OLDER },
      { initialize: { kind: 'initialized', systemIdentifier: OLDER, modRevision: 70 } },
    ],
  ],
])('decides on %s for %s', (step, _what, changes) => {
  expect(siteCopyStep(factsOf(...changes)).do).toBe(step);
});

it('lets a daemon that starts late join an order only while the first copy is awaited', () => {
  const awaits = (...changes: Change[]): boolean =>
    awaitsFirstCopy('n1', factsOf(...changes).view, false);
  const begun = { members: [stopped('n1'), cloning('n2')] };
  expect([awaits(begun), awaits(), awaits(begun, elected)]).toEqual([true, false, false]);
  // Its own key may date from before it put its data back.
  expect(awaits({ members: [empty('n1')] })).toBe(false);
});
