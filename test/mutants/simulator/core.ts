/** Breaks in the decision core. */
import type { Variant } from './variant.ts';

export const coreVariants: readonly Variant[] = [
  {
    name: 'race-blindly',
    what: 'the race compares no positions',
    within: 1500,
    slow: true,
    kinds: ['node crash', 'cut nodes', 'isolate', 'machine pause'],
    edits: [
      {
        find: '    behindPeer(situation) ??\n',
        replace: '',
      },
      // The preference for the better candidate compares positions too, and would hide the bug in most schedules.
      {
        find: '    awaitBetterCandidate(situation) ??\n',
        replace: '',
      },
    ],
  },
  {
    name: 'timelines-not-compared',
    what: 'the race compares positions without their timelines (S6)',
    within: 250,
    kinds: ['leaders fall'],
    modes: { failsafe: false, synchronous: 'off' },
    edits: [
      {
        find: `  return theirs.timeline === ours.timeline
    ? theirs.lsn > ours.lsn
    : theirs.timeline > ours.timeline;`,
        replace: '  return theirs.lsn > ours.lsn;',
      },
    ],
  },
  {
    name: 'no-lag-bound',
    what: 'maximum_lag_on_failover is not held against anybody',
    within: 2000,
    slow: true,
    kinds: ['node crash', 'cut nodes', 'isolate', 'machine pause'],
    edits: [{ find: '    lagging(situation) ??\n', replace: '' }],
  },
  {
    name: 'key-deleted-by-hand',
    what: 'a key that vanished without a hand-over is raced for at once (S1)',
    within: 750,
    kinds: ['delete leader key', 'cut off store', 'daemon pause'],
    edits: [
      {
        find: '  (situation) => orStartStandby(situation, awaitOldLease(situation)),',
        replace: '  (situation) => (awaitOldLease(situation), null),',
      },
    ],
  },
  {
    name: 'promotes-in-pause',
    what: 'a standby takes part in the race while the cluster is paused',
    within: 750,
    kinds: ['pause', 'node crash', 'kill postmaster'],
    edits: [
      {
        file: 'src/core/decide.ts',
        find: '  ...pausedRules,\n',
        replace: '  ...pausedRules.slice(0, 2),\n',
      },
      {
        find: 'if (settings.paused && requested !== name && !given)',
        replace: 'if (given && requested === undefined)',
      },
    ],
  },
  {
    name: 'never-diverged',
    what: 'a node that went another way is started as a follower (S6)',
    within: 500,
    kinds: ['node crash', 'isolate', 'cut off store', 'daemon pause'],
    edits: [
      {
        find: 'if (position.lsn <= shared) return null;',
        replace: 'if (position.lsn >= 0) return null;',
      },
    ],
  },
  {
    name: 'primary-from-standby',
    what: "a leader whose server is down starts a standby's directory as a primary (S6)",
    within: 1000,
    kinds: ['kill at promotion', 'node crash', 'switchover', 'daemon restart'],
    edits: [
      {
        find: "  'in production',\n  'shutting down',",
        replace:
          "  'in production',\n  'in archive recovery',\n  'shut down in recovery',\n  'shutting down',",
      },
      {
        find: "|| observation.memory.lastRole === 'replica')",
        replace: ')',
      },
      {
        find: "if (standbySignal && observation.memory.lastRole !== 'primary') return null;",
        replace: 'void standbySignal;',
      },
    ],
  },
  {
    name: 'keeps-after-deadline',
    what: 'a primary stays one when another member holds the lease, and the fence is down',
    within: 500,
    kinds: ['daemon pause', 'machine pause', 'cut off store'],
    edits: [
      {
        find: '  dropBackupKey,\n  demote,',
        replace: '  dropBackupKey,\n  (situation) => (demote(situation), null),',
      },
      {
        find: 'if (settings.paused) return { state: before, actions: [] };',
        replace: 'if (settings.paused || deadline > 0) return { state: before, actions: [] };',
      },
    ],
  },
  {
    name: 'hole-in-the-rules',
    what: 'a situation without a rule (D66)',
    within: 500,
    edits: [
      {
        find: '  steady,\n  waitForServer,',
        replace:
          '  (situation) => (steady(situation), null),\n  (situation) => (waitForServer(situation), null),',
      },
    ],
  },
  {
    name: 'memory-in-the-core',
    what: 'the same observation is decided differently the second time',
    within: 5,
    edits: [
      {
        find: 'export function decide(observation: Observation): Decision {',
        replace: `let asked = 0;
export function decide(observation: Observation): Decision {
  asked += 1;
  return { ...decideFirst(observation), wakeInMs: 1000 + (asked % 7) };
}
function decideFirst(observation: Observation): Decision {`,
      },
    ],
  },
  {
    name: 'stale-view',
    what: 'most decisions are made on a view that was read some ticks ago (S3)',
    within: 300,
    edits: [
      {
        find: '  readonly #viewCache: ViewCache;\n',
        replace:
          '  readonly #viewCache: ViewCache;\n  #reads = 0;\n  #last: ClusterView | null = null;\n',
      },
      {
        find: '    const { kvs, revision } = await this.#calls.range(this.#calls.budget());\n',
        replace: `    this.#reads += 1;
    if (this.#last !== null && this.#reads % 6 !== 0) return this.#last;
    const { kvs, revision } = await this.#calls.range(this.#calls.budget());
`,
      },
      {
        find: '    const timelines = this.#reservations.of(view);\n',
        replace: '    const timelines = this.#reservations.of(view);\n    this.#last = view;\n',
      },
    ],
  },
  {
    name: 'rejoin-loop',
    what: 'a rewind that succeeded is not followed by a start',
    within: 300,
    kinds: ['isolate', 'node crash', 'cut off store'],
    edits: [
      {
        find: "['clone', 'reinitialize', 'rewind'].includes(observation.job?.kind ?? '') &&",
        replace: "['promote'].includes(observation.job?.kind ?? '') &&",
      },
      {
        find: 'if (position.lsn <= shared) return null;',
        replace: 'if (position.lsn < shared && shared !== Number.POSITIVE_INFINITY) return null;',
      },
    ],
  },
  {
    name: 'standby-leader-promoted',
    what: 'the winner of the leader race in a standby cluster is promoted',
    within: 2,
    modes: { standbyCluster: true },
    edits: [
      {
        file: 'src/core/election/race.ts',
        find: 'if (observation.settings.standbyCluster) {',
        replace: "if (observation.name === '') {",
      },
    ],
  },
];
