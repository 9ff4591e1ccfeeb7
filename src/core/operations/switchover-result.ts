/** When a switchover or failover counts as done. */

/** Patroni before 4.0 publishes `master`. */
const LEADER_ROLES: readonly string[] = ['primary', 'master', 'standby_leader'];

/** By what the member publishes: holding the leader key does not mean that it was promoted. A standby leader counts too. */
export function takesWrites(
  member: { readonly role: string; readonly state: string } | undefined,
): boolean {
  return member?.state === 'running' && LEADER_ROLES.includes(member.role);
}
