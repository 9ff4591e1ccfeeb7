/** What `tenurectl rejoin-site` will do, and what that costs. Pure. */
import { formatLsn } from '../../../core/model/lsn.ts';
import type { Relation } from '../../../machines/sites/link.ts';
import type { Commits } from '../../../machines/sites/local-data.ts';
import type { Server } from '../../../machines/sites/report.ts';
import type { Exchange } from '../../../machines/sites/watch.ts';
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

export interface Situation {
  readonly scope: string;
  readonly other: string;
  /** Null: this site's leader does not run. */
  readonly relation: Relation | null;
  /** Those in the diverged WAL. Null: they could not be read. */
  readonly commits: Commits | null;
  readonly clones: boolean;
  /** The command that dumps this site's data. */
  readonly dump: string;
}

export function planLines(situation: Situation): string[] {
  const { scope, other, relation, clones } = situation;
  const state =
    relation === null
      ? [`${scope} has no running leader, so it is unknown which commits only it has.`]
      : relation.kind === 'follows'
        ? []
        : [`${scope} ${relation.why}.`, ...commitLines(situation)];
  const cloning = `deletes its data and clones them from ${other}. Until one has finished, this site has no copy`;
  const action = clones
    ? `Each member of ${scope} ${cloning}.`
    : relation?.kind === 'follows'
      ? `${scope} streams from ${other} again, and loses nothing.`
      : `The members of ${scope} are rewound from ${other}. If that fails, each ${cloning}.`;
  return [...state, action];
}

function commitLines({ relation, commits, dump }: Situation): string[] {
  const [first] = relation?.kind === 'diverged' ? relation.own : [];
  if (first === undefined) return [];
  const after = `after ${formatLsn(first.from)} on timeline ${first.timeline}`;
  if (commits?.count === 0 && commits.complete) return [`That WAL, ${after}, holds no commit.`];
  const save = `They will be discarded. Until then this site is readable. To save its data:\n  ${dump}`;
  if (!commits?.count) return [`Its commits ${after} could not be read.`, save];
  const { count, complete, times, ids } = commits;
  return [
    `Only it has ${complete ? '' : 'at least '}${count} ${count === 1 ? 'commit' : 'commits'} ${after}, from ${times[0]} to ${times[1]}.`,
    save,
    `The rows that they inserted or updated are among these:\n  SELECT * FROM table WHERE xmin::text::bigint >= ${ids[0]}`,
  ];
}
