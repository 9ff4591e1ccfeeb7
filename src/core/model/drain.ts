/** Members that `tenurectl drain` has taken out of service. */

export interface Drain {
  /** ISO 8601. */
  readonly since: string;
  /** The ids of the etcd members on the machine, which cannot be asked once it is off. Null: unknown. */
  readonly etcd: readonly string[] | null;
}

/** The key `tenure/drained/<name>`. It has no lease, so it outlasts the member's reboot. */
export interface DrainedMember extends Pick<Drain, 'etcd'> {
  readonly name: string;
  /** ISO 8601. Null: the value of the key is unreadable. */
  readonly since: string | null;
  /** Not an operator's drain: `tenurectl recover` holds back the member's promotion. */
  readonly recovering?: true;
}

/** What a drained member publishes in addition to its own tags. */
export const DRAINED_TAGS = {
  drained: true,
  nofailover: true,
  nosync: true,
  noloadbalance: true,
  nobackup: true,
} as const;

/** The least `member_slots_ttl` while a member is drained, so that its slot outlasts a reboot. */
export const DRAINED_SLOT_TTL_MS = 30 * 60_000;

export function isDrained(
  { drained = [] }: { readonly drained?: readonly DrainedMember[] },
  name: string,
): boolean {
  return drained.some((member) => member.name === name);
}

/** Why a member stays out of the leader race, to follow its name. A drain sets the nofailover tag too. */
export function whyOutOfRace(
  cluster: { readonly drained?: readonly DrainedMember[] },
  name: string,
  tags: Readonly<Record<string, unknown>>,
): string {
  const drain = cluster.drained?.find((member) => member.name === name);
  if (drain?.recovering) return 'waits for tenurectl recover to allow its promotion';
  return drain || tags.drained === true ? 'is drained' : 'has the nofailover tag';
}
