import { describe, expect, it } from 'vitest';
import { primaryIn, statisticsOf } from '../../../src/machines/haproxy/statistics.ts';
import {
  type Closure,
  closureFor,
  excludes,
  type PeerAnswer,
  type RouteFacts,
  type WriteRoute,
} from '../../../src/machines/routes/decide.ts';
import { type PathState, UNPROBED } from '../../../src/machines/routes/path-history.ts';

const WORKS: PathState = { ...UNPROBED, answers: true };
const failing = (fault: PathState['fault'], faultMs = 7000): PathState => ({
  ...UNPROBED,
  fault,
  faultMs,
  isRecovering: true,
});
const route = (path: PathState, noPrimaryMs: number | null = null): WriteRoute => ({
  primary: 'p',
  noPrimaryMs,
  path,
});
const peer = (address: string, servingMs: number | null, steadyPaths = ['p']): PeerAnswer => ({
  address,
  report: { primary: 'p', servingMs, steadyPaths },
});
const lost = (address: string): PeerAnswer => ({ address, report: 'unreachable' });
const [P, Y] = [peer('p', 60_000), peer('y', 60_000)];
const Y_FAILS = peer('y', null, []);
const SILENT = route(failing('silent'));
const closes = (facts: Partial<RouteFacts>): boolean =>
  closureFor({ route: SILENT, peers: [], reachesEtcd: true, closure: null, ...facts }) !== null;

describe('an open machine', () => {
  it.each<[string, Partial<RouteFacts>]>([
    ['only its link to the primary fails', { peers: [lost('p'), Y] }],
    ["only the daemon's port is blocked", { route: route(WORKS, 7000), peers: [P, Y] }],
    ['its path is lossy, and another is steady', { route: route(failing('lossy')), peers: [P, Y] }],
    ["a witness relays the primary's report", { peers: [P, { address: 'w', report: 'unknown' }] }],
    ['it reaches no machine, but an external etcd', { peers: [lost('p'), lost('y')] }],
    ['it reaches neither its only peer nor etcd', { peers: [lost('p')], reachesEtcd: false }],
    [
      'the primary has not given way',
      { route: route(failing('silent', 11_000)), peers: [P, Y_FAILS] },
    ],
  ])('closes if %s', (_what, facts) => {
    expect(closes(facts)).toBe(true);
  });

  it.each<[string, Partial<RouteFacts>]>([
    ['its route has failed only briefly', { route: route(failing('silent', 6900)), peers: [P, Y] }],
    [
      'its own route works, although it is alone',
      { route: route(WORKS), peers: [lost('p'), lost('y')] },
    ],
    [
      'the primary is dead',
      { route: route(failing('silent', 60_000)), peers: [lost('p'), Y_FAILS] },
    ],
    ['another machine has just found the new primary', { peers: [lost('p'), peer('y', 500)] }],
    ["the primary's own network fails", { peers: [P, Y_FAILS] }],
    [
      'the primary is busy',
      {
        route: route(failing('lossy', 60_000)),
        peers: [peer('p', 60_000, []), peer('y', 60_000, [])],
      },
    ],
    ['its only peer is dead, and etcd answers', { peers: [lost('p')] }],
    [
      'the others run an earlier release',
      { peers: [lost('p'), { address: 'y', report: 'unknown' }] },
    ],
    [
      'all daemons are slow, but PostgreSQL answers',
      { route: route(WORKS, 60_000), peers: [lost('p'), lost('y')] },
    ],
    ['it is the only machine', { reachesEtcd: false }],
  ])('stays open if %s', (_what, facts) => {
    expect(closes(facts)).toBe(false);
  });
});

describe('a closed machine', () => {
  const closure: Closure = { why: '', path: 'p' };
  const mending = route({ ...WORKS, isRecovering: true });

  it.each<[string, Partial<RouteFacts>, boolean]>([
    ['stays closed while its path fails', { peers: [lost('p'), Y] }, true],
    ['stays closed until its path is steady', { route: mending, peers: [P, Y] }, true],
    ['opens when its path is steady', { route: route(WORKS), peers: [P, Y] }, false],
    ['opens for a new primary at once', { route: { ...mending, primary: 'y' }, peers: [Y] }, false],
    ['opens when no other machine serves', { peers: [lost('p'), Y_FAILS] }, false],
  ])('%s', (_what, facts, isClosed) => {
    expect(closes({ ...facts, closure })).toBe(isClosed);
  });
});

it.each<[string, PathState, boolean, PeerAnswer[], boolean]>([
  ['silent', failing('silent'), false, [], true],
  ['briefly silent', failing('silent', 3000), false, [], false],
  ['lossy only from here', failing('lossy'), false, [peer('y', 1, ['s'])], true],
  ['slow for everybody', failing('lossy'), false, [peer('y', 1, [])], false],
  ['excluded, and not yet steady', { ...WORKS, isRecovering: true }, true, [], true],
  ['excluded, and steady', WORKS, true, [], false],
])('decides on the reads of a standby that is %s', (_what, path, isExcluded, peers, expected) => {
  expect(excludes({ address: 's', path, isUp: !isExcluded, isExcluded }, peers)).toBe(expected);
});

it("finds the primary on the highest timeline in HAProxy's statistics", () => {
  const lines = [
    '# pxname,svname,status,check_status,last_chk,addr,',
    'leader,m1,UP,* L7OK,"primary (timeline 2) spread_reads,reads_on_primary",10.0.0.1:8008,',
    'leader,m2,UP,L7OK,primary (timeline 3) ,[fd00::2]:8008,',
    'leader,m3,UP 1/3,INI,,10.0.0.3:8008,',
    ...['m1', 'm2', 'm3'].map((name) => `primary,${name},no check,,,,`),
  ];
  const hostIn = (some: string[]) => primaryIn(statisticsOf(some, 0))?.host;
  expect([hostIn(lines), hostIn(lines.toSpliced(2, 1)), hostIn(lines.toSpliced(1, 2))]).toEqual([
    'fd00::2',
    '10.0.0.1',
    undefined,
  ]);
});
