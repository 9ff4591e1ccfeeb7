/** What `tenurectl rejoin-site` will do, and what that costs. Pure. */

import { formatLsn } from '../../../core/model/lsn.ts';
import type { Data } from '../../../machines/recovery/report.ts';
import { type Relation, stretchOn } from '../../../machines/sites/link.ts';
import type { Commits } from '../../../machines/sites/local-data.ts';
import type { Server } from '../../../machines/sites/report.ts';
import type { Exchange } from '../../../machines/sites/watch.ts';
import type { Stretch } from '../../../postgres/wal/fork.ts';
import { CtlError } from '../../../procedures/errors.ts';

/** @returns the other site's primary. @throws CtlError this site cannot follow it now */
export function primaryToFollow({ status, own, other }: Exchange): Server {
  if (other === null)
    throw new CtlError(
      `${status.why}. If it no longer knows this site's keys, create a join token there, and add --with ADDRESS --token TOKEN`,
    );
  if (own.leads && !other.leads)
    throw new CtlError(`this is the primary site; run this at ${other.scope}`);
  if (own.leads)
    throw new CtlError(
      `this site still accepts writes. To give up its commits in favour of ${other.scope}, run tenurectl demote-cluster first`,
    );
  if (!other.leads)
    throw new CtlError(`${status.why}; run tenurectl switchover-site or promote-cluster`);
  if (other.server?.inRecovery !== false)
    throw new CtlError(`${other.scope} has no running primary; run tenurectl doctor there`);
  return other.server;
}

/** A member that could not be asked, or one with WAL that neither its leader nor the primary site has. */
export type MemberWal = { readonly name: string } & (
  | { readonly kind: 'unknown'; readonly why: string }
  | { readonly kind: 'further'; readonly wal: Stretch; readonly commits: Commits | null }
);

/** The end of a member's WAL that neither server has. It begins at 0 if neither knows that timeline. Null: there is none. */
export function furtherWal(data: Data, leader: Server | null, primary: Server): Stretch | null {
  const { system, timeline, lsn } = data;
  // After a major upgrade no position can be compared, and the plan says that all data are replaced.
  if (system !== primary.system) return null;
  const ours = leader?.system === system ? stretchOn(leader, timeline) : undefined;
  const theirs = stretchOn(primary, timeline);
  // Both sites may have given this number to a timeline of their own.
  const isShared = theirs !== undefined && theirs.from === (ours ?? theirs).from;
  // The member may have streamed on since the primary's position was read.
  if (isShared && timeline === primary.timeline) return null;
  const from = Math.max(isShared ? theirs.to : 0, ours?.to ?? 0);
  return lsn > from ? { timeline, from, to: lsn } : null;
}

export interface Situation {
  readonly scope: string;
  readonly other: string;
  /** Null: this site's leader does not run. */
  readonly relation: Relation | null;
  /** Those in the leader's diverged WAL. Null: they could not be read. */
  readonly commits: Commits | null;
  readonly members: readonly MemberWal[];
  readonly clones: boolean;
  readonly deleteFirst?: boolean | undefined;
  /** The command that dumps this site's data. */
  readonly dump: string;
}

export function planLines(situation: Situation): string[] {
  const { scope, other, relation, clones, members, dump } = situation;
  const state =
    relation === null
      ? [`${scope} has no running leader.`]
      : relation.kind === 'follows'
        ? []
        : [`${scope} ${relation.why}.`, ...commitLines(situation)];
  const cloning = situation.deleteFirst
    ? `deletes its data and clones them from ${other}. Until one has finished, this site may have no copy`
    : `is cloned from ${other}, one at a time. This site keeps a copy of its present data until a new one streams`;
  const outcome =
    members.length === 0 ? ', and loses nothing' : '. A member with WAL of its own is rewound';
  const action = clones
    ? `Each member of ${scope} ${cloning}.`
    : relation?.kind === 'follows'
      ? `${scope} streams from ${other} again${outcome}.`
      : `The members of ${scope} are rewound from ${other}. If that fails, each ${cloning}.`;
  return [...state, ...members.flatMap((one) => memberLines(one, dump)), action];
}

const afterText = ({ from, timeline }: Stretch): string =>
  from === 0 ? `on timeline ${timeline}` : `after ${formatLsn(from)} on timeline ${timeline}`;

const countText = ({ count, complete, times }: Commits, wal: Stretch): string =>
  `${complete ? '' : 'at least '}${count} ${count === 1 ? 'commit' : 'commits'} ${afterText(wal)}, from ${times[0]} to ${times[1]}`;

const hasNoCommit = (commits: Commits | null): boolean => commits?.count === 0 && commits.complete;

function commitLines({ relation, commits, dump }: Situation): string[] {
  const [first] = relation?.kind === 'diverged' ? relation.own : [];
  if (first === undefined) return [];
  if (hasNoCommit(commits)) return [`That WAL, ${afterText(first)}, holds no commit.`];
  const save = `They will be discarded. Until then this site is readable. To save its data:\n  ${dump}`;
  if (!commits?.count) return [`Its commits ${afterText(first)} could not be read.`, save];
  return [
    `Only it has ${countText(commits, first)}.`,
    save,
    `The rows that they inserted or updated are among these:\n  SELECT * FROM table WHERE xmin::text::bigint >= ${commits.ids[0]}`,
  ];
}

function memberLines(member: MemberWal, dump: string): string[] {
  const { name } = member;
  if (member.kind === 'unknown')
    return [
      `${name} could not be asked (${member.why}). Any commit that only it has will be discarded when it returns.`,
    ];
  const { wal, commits } = member;
  if (hasNoCommit(commits))
    return [`Only ${name} has WAL ${afterText(wal)}, which holds no commit.`];
  return [
    commits?.count
      ? `Only ${name} has ${countText(commits, wal)}.`
      : `Only ${name} has WAL ${afterText(wal)}, whose commits could not be read.`,
    `They will be discarded. To save them, copy the data directory of ${name} if its PostgreSQL is stopped, or else run there:\n  ${dump}`,
  ];
}

/** Why the plan is not carried out without `--ignore-absent`. */
export function absenceRefusals(members: readonly MemberWal[]): string[] {
  return members.flatMap(({ name, kind }) =>
    kind === 'unknown'
      ? `${name} may have commits that no other member has. Start or repair that machine, and run this command again. To give up those commits unseen, add --ignore-absent`
      : [],
  );
}

/**
 * Why no clone is ordered without `--delete-first`. The daemons of 0.5 and earlier delete their data at once.
 * @param versions of the running daemons, by member
 * @param own the version of this program, which has the present behaviour whatever its number
 */
export function outdatedRefusals(versions: ReadonlyMap<string, string>, own: string): string[] {
  return [...versions].flatMap(([name, version]) =>
    version !== own && /^0\.[0-5]\./.test(version)
      ? `${name} runs Tenure ${version}, which deletes its data before the clone. Update Tenure there, and restart its daemon. To risk that this site has no copy until a clone has finished, add --delete-first`
      : [],
  );
}
