/** Breaks in lease, fence, store and hands. */
import type { Variant } from './variant.ts';

export const agentVariants: readonly Variant[] = [
  {
    name: 'no-deadline',
    what: 'the fence is never armed: PostgreSQL goes on when the lease has ended (S1)',
    within: 20,
    kinds: ['cut off store', 'isolate', 'store outage'],
    edits: [
      {
        find: 'if (settings.paused) return { state: before, actions: [] };',
        replace: 'if (settings.paused || deadline > 0) return { state: before, actions: [] };',
      },
    ],
  },
  {
    name: 'stays-primary',
    what: 'whoever is stopped for good is left as a primary, for whoever starts it next (S8)',
    within: 250,
    kinds: ['started by hand', 'switchover', 'daemon restart'],
    edits: [
      {
        find: "&& !standbySignal ? [{ do: 'markStandby' }] : [];",
        replace: '&& !standbySignal ? [] : [];',
      },
      {
        file: 'src/ha/act/switchover.ts',
        find: 'becomeStandby: true,',
        replace: 'becomeStandby: false,',
      },
      {
        find: "await postgres.stop('fast', {\n          becomeStandby: true,",
        replace: "await postgres.stop('fast', {\n          becomeStandby: false,",
      },
    ],
  },
  {
    name: 'late-fence',
    what: 'the last stage of the fence comes a second after the deadline (S1)',
    within: 100,
    kinds: ['cut off store', 'isolate', 'stop postmaster', 'stop hangs'],
    edits: [
      { find: 'immediateMs: 250', replace: 'immediateMs: -900' },
      { find: 'killMs: 100', replace: 'killMs: -1000' },
      {
        find: 'return Math.max(600, Math.min(3000, ttlMs / 5));',
        replace: 'return -800 + 0 * ttlMs;',
      },
    ],
  },
  {
    name: 'deadline-from-answer',
    what: 'the lease is counted from the answer instead of from the request (S1)',
    within: 750,
    slow: true,
    kinds: ['store slow', 'cut from store', 'cut off store', 'stop postmaster'],
    edits: [
      {
        find: 'leaseDeadline(sentAt, Math.min(this.#grantedMs, renewal',
        replace:
          'leaseDeadline(sentAt * 0 + this.#options.clock.now(), Math.min(this.#grantedMs, renewal',
      },
    ],
  },
  {
    name: 'outlives-move',
    what: 'the leader key moves to a shorter lease, and the deadline stays that of the former one (S1)',
    within: 50,
    kinds: ['ttl'],
    edits: [
      {
        find: 'if (this.#deadline === null || this.#deadline <= limit) return;',
        replace: 'if (this.#deadline === null || limit > 0) return;',
      },
      {
        find: 'pending === null ? deadline : Math.min(deadline, deadlineOfTerm(pending))',
        replace: 'deadline',
      },
    ],
  },
  {
    name: 'wall-clock',
    what: 'the deadline is reckoned with the wall clock: a clock step moves it (S10)',
    within: 50,
    kinds: ['wall jump', 'cut off store'],
    edits: [
      {
        find: 'const sentAt = this.#options.clock.now();',
        replace: 'const sentAt = this.#options.clock.wall().getTime() - 1_794_999_000_000;',
      },
    ],
  },
  {
    name: 'no-suspend',
    what: 'fence and guard wait with timers that stand still while the machine is suspended (S1)',
    within: 500,
    kinds: ['machine pause'],
    edits: [
      {
        find: 'this.#options.clock.at(stage.at, () => {',
        replace: 'this.#options.clock.after(stage.at - this.#options.clock.now(), () => {',
      },
      {
        file: 'test/sim/guard.ts',
        find: '#aimAgain(_slept: number): void {\n    this.#aim(this.#chance.between(0, LOOK_MS));',
        replace: '#aimAgain(slept: number): void {\n    this.#aim(slept);',
      },
    ],
  },
  {
    name: 'no-proof',
    what: 'a keep-alive counts without the read that proves it (S1)',
    within: 1500,
    slow: true,
    kinds: ['deposed member'],
    edits: [
      {
        find: 'const proof = await proveLeaderKey(calls, name, leadership, budget);',
        replace:
          "void proveLeaderKey, name; const proof = { ...alive, holds: true, why: '', budget };",
      },
    ],
  },
  {
    name: 'key-not-free',
    what: 'a campaign does not compare that the leader key is free (S2)',
    within: 500,
    slow: true,
    edits: [
      {
        find: `      ...(terms?.compare ?? [{ key: leader, createRevision: 0 }]),
      { key: timeline, modRevision: seen.revision },`,
        replace: '',
      },
    ],
  },
  {
    name: 'claims-not-compared',
    what: 'a timeline is reserved without looking at the claims of others (S6)',
    within: 750,
    slow: true,
    kinds: ['node crash', 'kill postmaster', 'daemon crash', 'isolate', 'slow disk'],
    edits: [
      {
        find: 'if (newTimeline <= highest)',
        replace: 'if (newTimeline < 0)',
      },
      {
        find: 'return Math.max(recorded, ...published) + 1;',
        replace: 'void published; return own + 1;',
      },
    ],
  },
  {
    name: 'no-stubs',
    what: 'no stub histories: PostgreSQL takes whatever number comes next (S6)',
    within: 1500,
    slow: true,
    kinds: ['node crash', 'kill postmaster', 'slow disk', 'isolate', 'disk lost'],
    edits: [
      {
        file: 'test/sim/postgres/promotion.ts',
        find: 'if (claim !== null) writeStubs(disk, claim);',
        replace: 'void writeStubs, claim;',
      },
    ],
  },
  {
    name: 'starts-broken',
    what: 'what a clone or rewind left in pieces is started (S7)',
    within: 300,
    slow: true,
    kinds: ['disk lost', 'source falls', 'isolate'],
    edits: [
      {
        find: "if (otherLeader === null || postmaster.kind !== 'none' || interrupted !== null) return null;\n  if (!control.known || !standbySignal || observation.memory.failures.length > 0) return null;",
        replace:
          "void interrupted; if (otherLeader === null || postmaster.kind !== 'none') return null;\n  if (!control.known || !standbySignal) return null;",
      },
      {
        file: 'test/sim/postgres/local.ts',
        find: 'if (marker !== null) throw',
        replace: 'if (marker?.beside === true) throw',
      },
    ],
  },
  {
    name: 'orphans-forgotten',
    what: 'the fence holds its fire when only orphans are left of PostgreSQL (S1)',
    within: 1500,
    slow: true,
    kinds: ['kill postmaster', 'cut off store', 'store outage'],
    edits: [
      {
        find: 'if (stopped) return false;',
        replace: "if (postgres.postmaster.kind === 'none') return false;",
      },
    ],
  },
  {
    name: 'release-blindly',
    what: 'a planned hand-over waits for nobody and leaves no floor (F4)',
    within: 1000,
    slow: true,
    kinds: ['switchover', 'daemon restart', 'cut nodes'],
    edits: [
      {
        find: 'const holder = await firstHolder(options, end, stopped, waiting);',
        replace: 'void firstHolder, stopped; const holder = options.name;',
      },
      {
        find: '    behindShutdownLsn(situation) ??\n',
        replace: '',
      },
      {
        find: '    behindPeer(situation) ??\n',
        replace: '',
      },
    ],
  },
  {
    name: 'no-floor',
    what: 'a planned hand-over waits for nobody, and does not say where it ended (F4)',
    within: 500,
    kinds: ['switchover', 'scheduled switchover', 'cut nodes', 'isolate'],
    edits: [
      {
        find: 'const holder = await firstHolder(options, end, stopped, waiting);',
        replace: 'const holder = options.candidates[0]?.name ?? null;',
      },
      { find: 'floorLsn: end.lsn,', replace: 'floorLsn: null,' },
    ],
  },
  {
    name: 'status-once',
    what: 'a leader publishes its position once: maximum_lag_on_failover is held against that',
    within: 25,
    edits: [
      {
        find: ' || clock.now() - this.#statusAt >= observation.settings.loopWaitMs * 0.9;',
        replace: ';',
      },
    ],
  },
  {
    name: 'unguarded-writes',
    what: 'what a leader writes is written whether it still leads or not (S2)',
    within: 50,
    kinds: ['store lossy', 'switchover'],
    edits: [
      {
        find: `  return [
    { key: leaderKey, leaseId: leadership.leaseId },
    { key: leaderKey, modRevision: leadership.modRevision },
  ];`,
        replace: '  void [leaderKey, leadership];\n  return [];',
      },
    ],
  },
  {
    name: 'any-revision',
    what: 'an answer is believed though it is older than what this node has written (S3)',
    within: 50,
    kinds: ['stale reads', 'switchover', 'node crash'],
    edits: [
      {
        find: "if (kind !== 'read' || revision >= known) return null;",
        replace: 'return null;',
      },
      { find: 'answer.revision >= needed', replace: 'true' },
    ],
  },
];
