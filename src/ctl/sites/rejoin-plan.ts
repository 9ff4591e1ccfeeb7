/** What `tenurectl rejoin-site` will do, and what that costs. Pure. */

import { sudo } from '../../base/system-commands.ts';
import type { Known } from '../../core/model/known.ts';
import { formatLsn } from '../../core/model/lsn.ts';
import type { Data } from '../../machines/recovery/report.ts';
import { type Relation, stretchOn } from '../../machines/sites/link.ts';
import type { Commits } from '../../machines/sites/local-data.ts';
import type { Server } from '../../machines/sites/report.ts';
import type { Exchange } from '../../machines/sites/watch.ts';
import type { Stretch } from '../../postgres/wal/fork.ts';
import { CtlError } from '../../procedures/errors.ts';

/** @returns the other site's primary. @throws CtlError this site cannot follow it now */
export function primaryToFollow({ status, own, other }: Exchange): Server {
  if (other === null)
    throw new CtlError(
      `${status.why}. If it no longer knows this site's keys, create a join token there, and add --with ADDRESS --token-file FILE`,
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
  | { readonly kind: 'further'; readonly wal: Stretch; readonly commits: Known<Commits> }
);

/**
 * The last part of a member's WAL, which neither this site's leader nor the other site's primary has. That part begins
 * at 0 if neither server knows the member's timeline. Null: there is no such part.
 */
export function furtherWal(data: Data, leader: Server | null, primary: Server): Stretch | null {
  const { system, timeline, lsn } = data;
  // After a major upgrade no position can be compared, and the plan says that all data are replaced.
  if (system !== primary.system) return null;
  const ours = leader?.system === system ? stretchOn(leader, timeline) : undefined;
  const theirs = stretchOn(primary, timeline);
  // Each site may have begun a timeline with this number. It is the same timeline only if it begins at the same LSN.
  const isShared = theirs !== undefined && (ours === undefined || ours.from === theirs.from);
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
  /** The commits in the leader's diverged WAL. Null: it has none, or they were not counted. */
  readonly commits: Known<Commits> | null;
  readonly members: readonly MemberWal[];
  readonly clones: boolean;
  readonly deleteFirst?: boolean | undefined;
  /** The site is in a drill, or was stopped in one. */
  readonly drill?: boolean | undefined;
  /** The command that dumps this site's data. */
  readonly dump: string;
}

export function planLines(situation: Situation): string[] {
  const members = situation.drill ? [] : situation.members.flatMap(memberLines);
  return [...stateLines(situation), ...members, actionLine(situation)];
}

function stateLines(situation: Situation): string[] {
  const { scope, relation, drill } = situation;
  if (drill)
    return [
      `This ends the drill. All that was written at ${scope} since it began will be discarded.`,
    ];
  if (relation === null) return [`${scope} has no running leader.`];
  if (relation.kind === 'follows') return [];
  return [`${scope} ${relation.why}.`, ...commitLines(situation)];
}

function actionLine(situation: Situation): string {
  const { scope, other, relation, clones, members, drill } = situation;
  const cloning = situation.deleteFirst
    ? `deletes its data and clones them from ${other}. Until one has finished, this site may have no copy`
    : `is cloned from ${other}, one at a time. This site keeps a copy of its present data until a new one streams`;
  if (clones) return `Each member of ${scope} ${cloning}.`;
  if (drill || relation?.kind !== 'follows')
    return `The members of ${scope} are rewound from ${other}. If that fails, each ${cloning}.`;
  return members.length === 0
    ? `${scope} streams from ${other} again, and loses nothing.`
    : `${scope} streams from ${other} again. A member with WAL of its own is rewound.`;
}

const afterText = ({ from, timeline }: Stretch): string =>
  from === 0 ? `on timeline ${timeline}` : `after ${formatLsn(from)} on timeline ${timeline}`;

const countText = ({ count, complete, times }: Commits, wal: Stretch): string =>
  `${complete ? '' : 'at least '}${count} ${count === 1 ? 'commit' : 'commits'} ${afterText(wal)}, from ${times[0]} to ${times[1]}`;

const FETCH = `  ${sudo('tenurectl backup restore-discarded')}`;

const hasNoCommit = (commits: Known<Commits> | null): boolean =>
  commits?.known === true && commits.value.count === 0 && commits.value.complete;

function commitLines({ relation, commits, dump }: Situation): string[] {
  const [first] = relation?.kind === 'diverged' ? relation.own : [];
  if (first === undefined) return [];
  if (hasNoCommit(commits)) return [`That WAL, ${afterText(first)}, holds no commit.`];
  const save = [
    'They will be discarded. Each member keeps their WAL for 14 days, and with a backup this fetches the rows afterwards:',
    FETCH,
    'Until you go on, this site is readable. This saves all its data:',
    `  ${dump}`,
  ].join('\n');
  if (!commits?.known || commits.value.count === 0)
    return [`Its commits ${afterText(first)} could not be read.`, save];
  return [
    `Only it has ${countText(commits.value, first)}.`,
    save,
    `The rows that they inserted or updated are among these:\n  SELECT * FROM table WHERE xmin::text::bigint >= ${commits.value.ids[0]}`,
  ];
}

function memberLines(member: MemberWal): string[] {
  const { name } = member;
  if (member.kind === 'unknown')
    return [
      `${name} could not be asked (${member.why}). Any commit that only it has will be discarded when it returns.`,
    ];
  const { wal, commits } = member;
  if (hasNoCommit(commits))
    return [`Only ${name} has WAL ${afterText(wal)}, which holds no commit.`];
  return [
    commits.known && commits.value.count > 0
      ? `Only ${name} has ${countText(commits.value, wal)}.`
      : `Only ${name} has WAL ${afterText(wal)}, whose commits could not be read.`,
    `They will be discarded. ${name} keeps their WAL for 14 days, and with a backup this fetches the rows there afterwards:\n${FETCH}`,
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
 * The operator may have taken long to confirm the plan, and a member may have returned or gone meanwhile. Null: the
 * plan still holds.
 */
export function changeSincePlan(
  planned: readonly MemberWal[],
  now: readonly MemberWal[],
): string | null {
  const endOf = (one: MemberWal): number | null => (one.kind === 'further' ? one.wal.to : null);
  const changed = now.find(
    (member) => !planned.some((one) => one.name === member.name && endOf(one) === endOf(member)),
  );
  return changed ? `${changed.name} has changed since the plan; run the command again` : null;
}
