/** When a switchover or failover counts as done. */

/** Patroni before 4.0 publishes `master`. */
const PRIMARY_ROLES: readonly string[] = ['primary', 'master'];

/** By what the member publishes: holding the leader key does not mean that it was promoted. */
export function takesWrites(
  member: { readonly role: string; readonly state: string } | undefined,
): boolean {
  return member?.state === 'running' && PRIMARY_ROLES.includes(member.role);
}
