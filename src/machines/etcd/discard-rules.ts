/** Decides when a machine gives up etcd's data. Pure. */
import { majorityAgainst, type Sample } from './comparison.ts';
import type { Fault } from './data-directory.ts';

/**
 * The peer whose quorum forbids founding a new etcd. A request to found one can outlive the emergency for which it was
 * made, and two clusters would each elect a primary. A peer that does not answer is no obstacle, because the request
 * exists for exactly that case.
 */
export const peerWithQuorum = (others: readonly Sample[]): Sample | undefined =>
  others.find(({ laterRevision }) => laterRevision !== null);

/** The data that were set aside may be the only sound ones, until this machine's member serves and no member is contradicted. */
export function mayPruneAside(address: string, samples: readonly Sample[]): boolean {
  const own = samples.find((one) => one.address === address);
  const serves = own !== undefined && (own.learner || own.laterRevision !== null);
  return serves && samples.every((one) => majorityAgainst(one, samples).length === 0);
}

export interface OwnMember {
  readonly address: string;
  readonly fault: Fault;
  readonly hasRun: boolean;
  readonly hasDiskProblem: boolean;
  readonly launcherRuns: boolean;
  readonly voters: readonly string[];
}

export type Replacement =
  { readonly do: 'nothing' | 'report' } | { readonly do: 'remove'; readonly through: string };

/**
 * Whether a member with a fault is removed, so that a new one takes its place. Missing data prove nothing about a member
 * that has not run yet, or whose disk is not mounted. While tenure-etcd is stopped, no new member could start, and an
 * operator may be moving the data. The only voter has no cluster from which to get new data.
 */
export function replacementOf(own: OwnMember): Replacement {
  const isNew = !own.hasRun && own.fault.kind === 'missing';
  if (isNew || own.hasDiskProblem || !own.launcherRuns) return { do: 'nothing' };
  const through = own.voters.find((one) => one !== own.address);
  return through === undefined ? { do: 'report' } : { do: 'remove', through };
}
