/**
 * A schedule: everything that makes one run what it is, as plain data. The generator draws one from
 * a seed; shrinking takes things away from it; a file holds it for replay.
 */

import {
  ALL,
  EMPTYING,
  type FaultKind,
  KINDS,
  LOSING,
  MIXED,
  SELDOM,
  TAGS,
  type Weighted,
} from './fault-kinds.ts';
import { Random } from './random.ts';
import { barsAnybody, drawTags, type MemberTags, type TagsOfAll, withTags } from './tags.ts';
import { SETUPS, type Setup } from './watchdog-setups.ts';

export interface Timing {
  /** Seconds, as in `/config`. */
  readonly ttl: number;
  readonly loop_wait: number;
  readonly retry_timeout: number;
}

export interface Fault {
  readonly kind: FaultKind;
  /** Virtual ms. */
  readonly at: number;
  /** How long it lasts, ms. */
  readonly forMs: number;
  /** Who it happens to: a node, or `leader` for whoever leads then, `standby` for one of the others. */
  readonly who: string;
  readonly other: string;
  /** Meaning depends on the kind; in [0, 1). */
  readonly amount: number;
  /** For a change of tags: what they are from then on. */
  readonly tags?: MemberTags;
}

/** What of the agent is switched on. */
export interface Modes {
  readonly failsafe: boolean;
  readonly synchronous: 'off' | 'on' | 'quorum';
  readonly strict: boolean;
  /** synchronous_node_count. */
  readonly standbys: number;
  /** tenure.guard: off. */
  readonly unguarded?: boolean;
  /** remove_data_directory_on_*: off, as they are by default. Only pg_rewind brings a diverged member back then. */
  readonly keepsData?: boolean;
  /** Operators change the synchronous mode while it runs. */
  readonly switched?: boolean;
  /** Members have tags, which change while they run. */
  readonly tagged?: boolean;
  /** Every machine has a hardware watchdog. */
  readonly watchdog?: boolean;
  /** Of what kind that is; absent: `tight`. */
  readonly device?: Setup;
  /** `tenure.takeover_after` is set. When requested, a synchronous mode is drawn with it. */
  readonly takeover?: boolean;
  /** `tenure.standby_timeout` and `tenure.hang_timeout` are set as in config.example.yaml. */
  readonly timeouts?: boolean;
  /** The members form a standby cluster of a second cluster. Never drawn by seed. */
  readonly standbyCluster?: boolean;
  /** Consumers create, change and drop logical slots. Never drawn by seed. */
  readonly slots?: boolean;
}

/** The mode of config.example.yaml. */
export const SAMPLE_MODES = { synchronous: 'quorum', takeover: true, timeouts: true } as const;

export interface Schedule {
  readonly seed: string;
  readonly nodes: number;
  readonly writers: number;
  readonly timing: Timing;
  /** Bytes. */
  readonly maximumLag: number;
  readonly usePgRewind: boolean;
  readonly narrow: readonly string[];
  readonly modes: Modes;
  /** What members are tagged with at first; absent: nothing. */
  readonly tags?: TagsOfAll;
  /** The collation version of each member. The catalogs record `old`. */
  readonly libc?: Readonly<Record<string, 'old' | 'new'>>;
  readonly faults: readonly Fault[];
  /** From here on nothing is disturbed any more, virtual ms. */
  readonly quietAt: number;
  /** A cluster that has recovered is watched until then, virtual ms. Default: two minutes. */
  readonly leastMs?: number;
}

const TIMINGS: readonly (Timing & { readonly weight: number })[] = [
  { ttl: 10, loop_wait: 3, retry_timeout: 3, weight: 5 },
  { ttl: 15, loop_wait: 5, retry_timeout: 5, weight: 3 },
  { ttl: 5, loop_wait: 2, retry_timeout: 1, weight: 1 },
  { ttl: 30, loop_wait: 10, retry_timeout: 10, weight: 1 },
];

/** Shares of schedules in these modes. */
const FAILSAFE = 0.05;
const SYNCHRONOUS = 0.04;
/** Of the synchronous ones. */
const TAKEOVER = 0.5;
const UNGUARDED = 0.03;
const KEEPS_DATA = 0.3;
const TAGGED = 0.1;
const WATCHDOG = 0.02;
const MIXED_SHARE = 0.02;
/** What the simulated Patroni has not. */
const PLAIN = {
  failsafe: false,
  synchronous: 'off',
  tagged: false,
  unguarded: false,
  watchdog: false,
} as const;

/** When the cluster has surely been set up, virtual ms. */
export const SETTLED_MS = 15_000;
const LEAST_MS = 120_000;

export function nodeNames(count: number): readonly string[] {
  return Array.from({ length: count }, (_, index) => `n${index + 1}`);
}

/** By a stream of its own: the same seed has the same faults in whatever mode. */
function drawModes(seed: string, takeover: boolean | undefined): Modes {
  const chance = new Random(`modes ${seed}`);
  const failsafe = chance.chance(FAILSAFE);
  // A primary looks at its standbys four times a second: such a schedule takes three times as long.
  const synchronous =
    !chance.chance(SYNCHRONOUS) && !takeover ? 'off' : chance.chance(0.5) ? 'on' : 'quorum';
  const strict = synchronous !== 'off' && chance.chance(0.3);
  const standbys = synchronous !== 'off' && chance.chance(0.3) ? 2 : 1;
  const unguarded = chance.chance(UNGUARDED);
  const keepsData = chance.chance(KEEPS_DATA);
  const tagged = chance.chance(TAGGED);
  const watchdog = chance.chance(WATCHDOG);
  const device = chance.pick(SETUPS);
  return {
    failsafe,
    synchronous,
    strict,
    standbys,
    unguarded,
    keepsData,
    tagged,
    watchdog,
    device,
    ...(synchronous !== 'off' && (takeover ?? chance.chance(TAKEOVER)) && { takeover: true }),
  };
}

/** Only the given kinds, if any are given, and modes: for variants that need a certain weather. */
export function generate(
  seed: string,
  nodes: readonly [number, number],
  kinds: readonly FaultKind[] = [],
  modes: Partial<Modes> = {},
): Schedule {
  const chance = new Random(`schedule ${seed}`);
  const { ttl, loop_wait, retry_timeout } = weighted(chance, TIMINGS);
  // Most clusters have three members; larger ones cost more than they find.
  const count = chance.chance(0.65) ? nodes[0] : chance.whole(nodes[0], nodes[1]);
  const names = nodeNames(count);
  const asked = kinds.length > 0 || Object.keys(modes).length > 0;
  const mixed = !asked && new Random(`mixed ${seed}`).chance(MIXED_SHARE);
  const wanted = mixed ? MIXED : new Set(kinds);
  const usable = wanted.size === 0 ? KINDS : ALL.filter(({ kind }) => wanted.has(kind));
  const spread = Math.max(LEAST_MS - SETTLED_MS - 4 * ttl * 1000, 4 * ttl * 1000);
  const drawn = {
    ...drawModes(seed, modes.takeover ?? (asked ? false : undefined)),
    ...modes,
    ...(mixed && PLAIN),
  };
  const usual = Array.from({ length: chance.whole(5, 9) }, () =>
    fault(chance, weighted(chance, usable), names, ttl * 1000, spread),
  );
  const seldom = wanted.size === 0 ? drawSeldom(seed, drawn, names, ttl * 1000, spread) : [];
  const retagged =
    kinds.length === 0 && drawn.tagged ? drawChanges(seed, names, ttl * 1000, spread) : [];
  const unnamed = [...usual, ...seldom, ...retagged].sort((one, other) => one.at - other.at);
  const happens = (sought: FaultKind): boolean => unnamed.some(({ kind }) => kind === sought);
  const switched = happens('synchronous mode');
  const synchronous = drawn.synchronous !== 'off' || switched;
  const faults = withTags(seed, names, unnamed, synchronous);
  // A timeline that nobody knows of any more may be taken twice, and so may one where no guard ends the promotion of a
  // daemon that stood still until others led: only a new copy brings such a member back.
  // Nor does a Patroni know which numbers are taken.
  const takesAny = EMPTYING.some(happens) || happens('store restored') || happens('changeover');
  const twice = takesAny || drawn.unguarded === true;
  const all = {
    ...drawn,
    ...(switched && { switched }),
    ...(twice && { keepsData: false }),
  };
  // Nobody can know of the cluster on an empty disk beside an empty store, and who is alone there makes a new one.
  const tags = drawn.tagged ? drawTags(seed, names) : {};
  // Nor of whose data are the right ones without `/initialize`: deleting it is how others are brought in (docs/guide/known-limits.md).
  const disowned =
    happens('other cluster') &&
    faults.some((one) => one.kind === 'key deleted' && deletedKey(one) === 'initialize');
  const needsDisks = synchronous || disowned || EMPTYING.some(happens) || barsAnybody(tags, faults);
  const end = Math.max(...faults.map(({ at, forMs }) => at + forMs));
  return {
    seed,
    nodes: count,
    writers: chance.whole(1, 3),
    timing: { ttl, loop_wait, retry_timeout },
    // Who is too far behind never leads while the leader's disk is lost, or the leader itself must not lead again: that
    // is what was asked for.
    maximumLag:
      chance.chance(0.2) && !LOSING.some(happens) && !barsAnybody({}, faults) ? 4096 : 1_048_576,
    usePgRewind: chance.chance(0.8),
    narrow: names.filter(() => chance.chance(0.15)),
    modes: all,
    ...(drawn.tagged && { tags }),
    // What only one member of /sync has cannot be promised when its disk is gone.
    faults: needsDisks ? faults.map(keepingDisk) : faults,
    quietAt: Math.max(end + 1000, SETTLED_MS + spread),
  };
}

function drawSeldom(
  seed: string,
  modes: Modes,
  names: readonly string[],
  ttlMs: number,
  spread: number,
): readonly Fault[] {
  const chance = new Random(`seldom ${seed}`);
  return SELDOM.flatMap((one) => {
    if (one.mode !== undefined && modes[one.mode] !== true) return [];
    const happens = chance.chance(one.share[modes.synchronous === 'off' ? 0 : 1]);
    const times = happens ? chance.whole(1, 3) : 0;
    return Array.from({ length: times }, () => fault(chance, one, names, ttlMs, spread));
  });
}

function drawChanges(
  seed: string,
  names: readonly string[],
  ttlMs: number,
  spread: number,
): readonly Fault[] {
  const chance = new Random(`tags change ${seed}`);
  const times = chance.whole(0, 3);
  return Array.from({ length: times }, () => fault(chance, TAGS, names, ttlMs, spread));
}

function fault(
  chance: Random,
  { kind, lasts }: Weighted,
  names: readonly string[],
  ttlMs: number,
  spread: number,
): Fault {
  const who = chance.chance(0.5) ? 'leader' : chance.chance(0.3) ? 'standby' : chance.pick(names);
  return {
    kind,
    at: kind === 'bootstrap breaks' ? 0 : Math.round(SETTLED_MS + chance.next() * spread),
    forMs: Math.round(chance.between(lasts[0], lasts[1]) * ttlMs),
    who,
    other: chance.pick(names),
    amount: Math.round(chance.next() * 1000) / 1000,
  };
}

const KEYS = ['sync', 'status', 'history', 'config', 'initialize', 'members/'] as const;

/** The one that a fault `key deleted` is about. */
export function deletedKey({ amount }: Fault): (typeof KEYS)[number] {
  return KEYS[Math.floor(amount * KEYS.length)] ?? 'sync';
}

function keepingDisk(fault: Fault): Fault {
  return LOSING.includes(fault.kind) ? { ...fault, kind: 'node crash' } : fault;
}

function weighted<T extends { readonly weight: number }>(chance: Random, list: readonly T[]): T {
  let left = chance.next() * list.reduce((sum, { weight }) => sum + weight, 0);
  for (const one of list) {
    left -= one.weight;
    if (left < 0) return one;
  }
  return chance.pick(list);
}
