/** Decides the steps of `tenurectl rejoin-site`. Pure. */
import type { Relation } from '../../machines/sites/link.ts';
import type { Side } from '../../machines/sites/report.ts';
import type { State } from '../../peers/member-status.ts';
import { type JobFailure, jobFailureOf } from '../../procedures/job-failures.ts';
import type { Awaited } from '../../procedures/step-list.ts';

export type Action = 'stop-drill' | 'clone' | 'follow';

/** What the operator has confirmed, and how far the command has come. */
export interface Course {
  /** The actions that are left. Each is taken once, so that the command never undoes a later change of the role. */
  readonly actions: readonly Action[];
  /** The site follows already, either because an interrupted run has made it so or because nothing was wrong. */
  readonly onlyWaits: boolean;
  readonly endsDrill: boolean;
  /** A failed rewind is followed by a clone only if the plan has announced that, because a clone replaces the data. */
  readonly mayClone: boolean;
  /** The start times of the servers that the ordered clone is to replace. Null: no clone was ordered. */
  readonly replaced: readonly (string | undefined)[] | null;
}

/**
 * @param relation null if this site's leader does not run
 * @param mustClone the operator has asked for a clone, or etcd names another system than the primary site has
 * @param hadDrill the site is in a drill, or was stopped in one
 */
export function courseOf(
  own: Pick<Side, 'role' | 'following'>,
  relation: Relation | null,
  { mustClone, hadDrill }: { readonly mustClone: boolean; readonly hadDrill: boolean },
): Course {
  const clones = mustClone || relation?.kind === 'needs-clone';
  const onlyWaits = own.following && !clones && relation?.kind !== 'diverged';
  const endsDrill = own.role === 'drill';
  // The clone is ordered before the site follows, or its members would begin a rewind first.
  const actions = [
    endsDrill && 'stop-drill',
    clones && 'clone',
    !own.following && 'follow',
  ] as const;
  const mayClone = !onlyWaits && (relation?.kind !== 'follows' || hadDrill);
  return {
    actions: actions.filter((one) => one !== false),
    onlyWaits,
    endsDrill,
    mayClone,
    replaced: null,
  };
}

/** Each member's name with its state or, as text, the reason why its daemon does not answer. */
export type States = readonly (readonly [name: string, live: State | string])[];

/** What the first member that does not stream yet is doing. Null: all stream. */
export function awaitedMember(states: States, { replaced }: Course): Awaited {
  for (const [name, live] of states) {
    const job = typeof live === 'string' ? null : live.tenure?.job;
    if (job?.outcome === null)
      return { busy: `the ${job.kind} of ${name} is running (${job.phase})` };
  }
  for (const [name, live] of states) {
    if (typeof live === 'string') return `the daemon of ${name} does not answer (${live})`;
    // A delayed standby streams only once it has replayed the WAL that it has.
    const streams = live.replication_state === 'streaming' || live.tags?.nofailover === true;
    const isReplaced = !replaced?.includes(live.postmaster_start_time);
    if (live.state === 'running' && streams && isReplaced) continue;
    const why = live.role === 'uninitialized' ? 'its clone begins within a ttl' : live.tenure?.why;
    return jobFailureOf(name, live) ?? `${name} does not stream yet: ${why}`;
  }
  return null;
}

export const isJobFailure = (awaited: Awaited): awaited is JobFailure =>
  typeof awaited === 'object' && awaited !== null && 'attempt' in awaited;

export interface RejoinFacts {
  /** The member of this site that still runs as a primary. */
  readonly primary?: string | undefined;
  /** See {@link awaitedMember}. */
  readonly awaited?: Awaited;
  /** Describes a job of that member which has failed again and again. */
  readonly lastingFailure?: string | null;
  /** It is asked only when no member is awaited, or after a lasting failure. `why` is null while this site streams. */
  readonly link?: { readonly why: string | null; readonly leaderStreams: boolean } | undefined;
}

export type RejoinStep =
  | { readonly kind: 'act'; readonly action: Action; readonly why?: string }
  | { readonly kind: 'wait'; readonly awaited: NonNullable<Awaited> }
  | { readonly kind: 'stop'; readonly why: string }
  | { readonly kind: 'done' };

const wait = (awaited: NonNullable<Awaited>): RejoinStep => ({ kind: 'wait', awaited });

export function nextStep(facts: RejoinFacts, course: Course): RejoinStep {
  const [action] = course.actions;
  if (action === undefined) return untilStreaming(facts, course);
  // The drill's settings keep its WAL out of the archive, so they stay until its primary has shut down.
  return action !== 'stop-drill' && course.endsDrill && facts.primary !== undefined
    ? wait(`${facts.primary} is shutting down`)
    : { kind: 'act', action };
}

/**
 * A rewind that keeps failing is given up for a clone of the whole site only if the leader does not stream. If it does,
 * the site has a good copy, and only one member needs new data. Once a clone is ordered there is nothing else to try,
 * so its failure is left to the loop, which gives up in time.
 */
function untilStreaming(
  { awaited, lastingFailure, link }: RejoinFacts,
  course: Course,
): RejoinStep {
  if (lastingFailure && link && course.replaced === null) {
    if (!link.leaderStreams && course.mayClone)
      return { kind: 'act', action: 'clone', why: `Cloning instead, because ${lastingFailure}` };
    const remedy = link.leaderStreams
      ? 'that member, run tenurectl reinit'
      : 'the site, add --clone';
    return { kind: 'stop', why: `${lastingFailure}. To clone ${remedy}` };
  }
  if (awaited)
    return wait(isJobFailure(awaited) && course.replaced === null ? awaited.why : awaited);
  if (link === undefined) return wait('the link has not been checked');
  return link.why === null ? { kind: 'done' } : wait(link.why);
}
