/** When a switchover or failover counts as done. */

/** Patroni before 4.0 publishes `master`. */
const LEADER_ROLES: readonly string[] = ['primary', 'master', 'standby_leader'];

/** Goes by the published role, because a member may hold the leader key before it is promoted. A standby leader counts. */
export function takesWrites(
  member: { readonly role: string; readonly state: string } | undefined,
): boolean {
  return member?.state === 'running' && LEADER_ROLES.includes(member.role);
}
