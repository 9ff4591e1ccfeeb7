/** Rule S14: a leader whose WAL may have lost its end, or whose data directory may be an older snapshot. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { ClusterView, Observation, PeerFacts } from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import * as given from '../observations.ts';

const END = 5_000_000;
const SYNC = { leader: 'n1', standbys: ['n2', 'n3'], quorum: 1, modRevision: 7 };

const at = (name: string, position: number, told: PeerFacts['told'] = {}): PeerFacts => ({
  ...given.peer(name, position, { timeline: 2 }),
  told: { unverifiedMs: 60_000, ...told },
});
const starting = (name: string): PeerFacts => ({
  ...given.silent(name),
  told: { walEnd: 'recovering' },
});

interface Scene {
  readonly peers?: readonly PeerFacts[];
  readonly waitedMs?: number;
  readonly cluster?: Partial<ClusterView>;
  readonly settings?: Partial<Settings>;
  readonly memory?: Partial<Memory>;
}

function unverified(postgres: Observation['postgres'], scene: Scene): Observation {
  const since = given.NOW - (scene.waitedMs ?? 0);
  const members = ['n1', 'n2', 'n3'].map((name) => given.member(name));
  const status = { optime: END, slots: {}, retainSlots: [] };
  return given.leader({
    settings: given.settings({ synchronousMode: 'quorum', ttlMs: 30_000, ...scene.settings }),
    cluster: given.known(given.cluster({ members, sync: SYNC, status, ...scene.cluster })),
    postgres,
    peers: scene.peers ?? [],
    memory: given.memory({
      lastRole: null,
      memberSince: since,
      wal: { wholeAt: null, unverifiedSince: since },
      ...scene.memory,
    }),
  });
}

const ASYNCHRONOUS = { settings: { synchronousMode: 'off' }, cluster: { sync: null } } as const;

describe('a stopped primary with unverified WAL', () => {
  const stopped = (scene: Scene, state: 'in production' | 'shut down' = 'in production') =>
    decide(
      unverified(given.stopped(state, { walEnd: given.known({ timeline: 2, lsn: END }) }), scene),
    );
  const crashed = { ...ASYNCHRONOUS, memory: { lastRole: 'primary' } } as const;

  it.each([
    ['the daemon has just started', stopped({})],
    ['it was shut down cleanly, as a snapshot may have been', stopped({}, 'shut down')],
    [
      'it crashed, and a member is ahead',
      stopped({ ...crashed, peers: [at('n2', END), at('n3', END + 8)] }),
    ],
    [
      'it crashed, and a member is silent',
      stopped({ ...crashed, peers: [at('n2', END), given.silent('n3')] }),
    ],
  ])('starts as a standby behind the client gate if %s', (_when, { steps }) => {
    expect(steps).toEqual([
      { do: 'startJob', job: { kind: 'start', as: 'standby', upstream: null, door: true } },
    ]);
  });

  it('admits clients if it is a restored backup, which has the pg_control of its primary', () => {
    const dataDirectory = { kind: 'cluster', majorVersion: 17, unused: true } as const;
    const { steps } = decide(unverified(given.stopped('in production', { dataDirectory }), {}));
    expect(steps).toEqual([
      { do: 'startJob', job: { kind: 'start', as: 'standby', upstream: null } },
    ]);
  });

  it.each([
    [
      'it crashed, and no member has more',
      stopped({ ...crashed, peers: [at('n2', END), at('n3', END - 8)] }),
    ],
    [
      'there is no other member',
      stopped({ cluster: { sync: null, members: [given.member('n1')] } }),
    ],
  ])('starts in place if %s', (_when, { rule }) => {
    expect(rule).toBe('lead.restart-in-place');
  });

  it.each([
    ['lead.end-orphans', 0],
    ['lead.start-then-promote', 5000],
  ])('decides %s if backends have outlived the postmaster by %d ms', (rule, waitedMs) => {
    const postgres = given.stopped('in production', { orphans: 1 });
    expect(decide(unverified(postgres, { ...crashed, waitedMs })).rule).toBe(rule);
  });
});

describe('a leader that runs as a standby with unverified WAL', () => {
  const sql = given.standbySql('n1', {
    timeline: 2,
    receiveLsn: null,
    replayLsn: END,
    walReceiver: null,
    follows: false,
  });
  const LATE = 31_000;
  const farAhead = { status: { optime: END + 2 ** 24, slots: {}, retainSlots: [] } };

  it.each<readonly [string, string, Scene]>([
    ['lead.promote', 'both standbys have no more', { peers: [at('n2', END), at('n3', END - 8)] }],
    [
      'lead.promote',
      'a standby has only the beginning of a further record',
      {
        peers: [
          at('n2', END),
          given.peer('n3', 611 * 8192, {
            timeline: 2,
            replay: { bytes: 611 * 8192 - END, obstacle: null },
          }),
        ],
      },
    ],
    [
      'lead.promote',
      'the only synchronous standby has no more',
      { cluster: { sync: { ...SYNC, standbys: ['n2'], quorum: 0 } }, peers: [at('n2', END)] },
    ],
    [
      'lead.promote',
      'one member has no more in asynchronous mode',
      { ...ASYNCHRONOUS, peers: [at('n2', END)] },
    ],
    ['lead.promote', 'nobody has answered for a ttl', { waitedMs: LATE }],
    ['lead.compare-wal', 'nobody has answered, whatever the member keys say', {}],
    ['lead.compare-wal', 'nobody has answered in asynchronous mode', ASYNCHRONOUS],
    ['lead.compare-wal', 'one of two in the quorum has answered', { peers: [at('n2', END)] }],
    [
      'lead.compare-wal',
      'a standby has not read all its WAL',
      { peers: [at('n2', END), at('n3', END, { walEnd: 'unknown' })] },
    ],
    [
      'lead.compare-wal',
      'a standby is still recovering after a ttl',
      { waitedMs: LATE, peers: [at('n2', END), starting('n3')] },
    ],
    [
      'lead.compare-wal',
      'it is alone after a ttl in strict mode',
      { waitedMs: LATE, settings: { synchronousModeStrict: true } },
    ],
    ['lead.older-data', 'a standby has more', { peers: [at('n2', END + 8)] }],
    [
      'lead.older-data',
      'a member has more in asynchronous mode',
      { ...ASYNCHRONOUS, peers: [at('n2', END + 8)] },
    ],
    [
      'lead.older-data',
      'it is alone, and far behind what it once published',
      { waitedMs: LATE, cluster: farAhead },
    ],
  ])('%s: %s', (rule, _when, scene) => {
    expect(decide(unverified(given.running(sql), scene)).rule).toBe(rule);
  });

  it.each([
    ['releases the key after a ttl if the other daemons keep PostgreSQL stopped', LATE, true, true],
    ['keeps the key for a ttl', 0, true, false],
    ['keeps the key if no other daemon answers', LATE, false, false],
  ])('in strict mode, %s', (_what, waitedMs, answers, releases) => {
    const told = answers && { told: { walEnd: 'unknown' as const } };
    const peers = ['n2', 'n3'].map((name) => ({ ...given.silent(name), ...told }));
    const scene = { waitedMs, peers, settings: { synchronousModeStrict: true } };
    const { why, steps } = decide(unverified(given.running(sql), scene));
    expect([why.startsWith('releasing the leader key'), steps.length > 0]).toEqual([
      releases,
      releases,
    ]);
  });
});
