/** Which fault comes when: decided by the seed alone, so that a run can be repeated and gone on with. */
import { Random } from '../../test/sim/random.ts';
import type { FaultName } from './faults.ts';
import { LONGEST_OUTAGE_MS } from './sickness.ts';

/** These need the kernel's limits (test/support/lab/limits.ts). */
const OF_LIMITS = ['slow disk', 'starved machine'] as const;
/** These leave a machine slow or half-broken. */
export const SICK_KINDS = [
  'heavy packet loss',
  'large packets dropped',
  'flapping link',
  ...OF_LIMITS,
] as const;

export const isSick = (kind: FaultName): boolean => SICK_KINDS.some((one) => one === kind);

/** The faults that a seed draws from. Changing this list changes what every seed draws. */
export const KINDS = [
  'daemon killed',
  'daemon stopped',
  'guard killed',
  'guard stopped',
  'postmaster killed',
  'postmaster stopped',
  'backend killed',
  'backend stopped',
  'node killed',
  'node stopped',
  'etcd member killed',
  'etcd member stopped',
  'etcd majority stopped',
  'wall clock jump',
  'disk full',
  'node cut from etcd',
  'etcd does not hear node',
  'node does not hear etcd',
  'nodes cut',
  'nodes cut one way',
  'node isolated',
  'node and an etcd member isolated',
  'etcd member isolated',
  'all cut',
  'lossy link',
  'slow link',
  ...SICK_KINDS,
  'machine loses power',
  'all machines lose power',
  'page damaged',
  'page damaged while off',
  'file shortened',
  'file shortened while off',
  'file removed',
  'file removed while off',
  'pg_control damaged',
  'pg_control damaged while off',
  'end of WAL lost',
  'end of WAL lost while all are off',
  'older snapshot',
  'older snapshot while all are off',
] as const satisfies readonly FaultName[];
export type Kind = (typeof KINDS)[number];

/** Where there are no networks, proxies stand between nodes and etcd (links.ts). */
const OF_LINKS: readonly Kind[] = [
  'node cut from etcd',
  'etcd does not hear node',
  'node does not hear etcd',
];
/** These need members with networks, or disks, of their own. */
const OF_NAMESPACES: readonly Kind[] = KINDS.slice(KINDS.indexOf('disk full')).filter(
  (kind) => !OF_LINKS.includes(kind),
);

export interface Fault {
  /** From 0. */
  readonly number: number;
  readonly kind: Kind;
  readonly who: 'primary' | 'standby';
  /** In [0, 1): which of several, how far, how much. */
  readonly amount: number;
  /** ms from when it is done until it is undone. */
  readonly durationMs: number;
}

export function kindsFor(network: 'namespaces' | 'loopback', hasLimits = true): readonly Kind[] {
  const impossible: readonly Kind[] = [
    ...(network === 'loopback' ? OF_NAMESPACES : []),
    ...(hasLimits ? [] : OF_LIMITS),
  ];
  return KINDS.filter((kind) => !impossible.includes(kind));
}

/** Every kind comes once before any comes again. */
export function plan(seed: number, number: number, kinds: readonly Kind[]): Fault {
  const round = Math.floor(number / kinds.length);
  const order = shuffled(kinds, new Random(`${seed} order ${round}`));
  const random = new Random(`${seed} fault ${number}`);
  const kind = order[number % kinds.length];
  if (kind === undefined) throw new RangeError('no kinds of faults');
  return {
    number,
    kind,
    who: random.chance(0.75) ? 'primary' : 'standby',
    amount: random.next(),
    durationMs: Math.round(durationOf(kind, random)),
  };
}

function durationOf(kind: Kind, random: Random): number {
  // Only a fault that outlasts the longest allowed outage can show a longer one.
  if (isSick(kind)) return LONGEST_OUTAGE_MS + random.between(5000, 10_000);
  // Half of the others end while the lease may still be renewed, and half last until well after its end.
  return random.chance(0.5) ? random.between(300, 4000) : random.between(5500, 9000);
}

export function shuffled<T>(list: readonly T[], random: Random): readonly T[] {
  return list
    .map((item) => ({ item, place: random.next() }))
    .sort((one, other) => one.place - other.place)
    .map(({ item }) => item);
}
