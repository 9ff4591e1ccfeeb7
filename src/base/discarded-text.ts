/** What `why`, the log and the notifications say of discarded commits. */
import type { DiscardedCommits } from './discarded-commits.ts';
import { sudo } from './system-commands.ts';

const timeText = (iso: string): string => `${iso.slice(0, 19).replace('T', ' ')} UTC`;

export const commitsText = (count: number): string => `${count} commit${count === 1 ? '' : 's'}`;

export interface DiscardedText {
  readonly title: string;
  /** What has become of their WAL. It ends with a colon if there is a command. */
  readonly detail: string;
  readonly command: string | null;
}

export function discardedText(member: string, found: DiscardedCommits): DiscardedText {
  const { id, source, commits, complete, keptCommits, problem } = found;
  const [first, last] = [found.firstCommitAt, found.lastCommitAt].map((at) => at && timeText(at));
  if (commits === 0)
    return {
      title: `${member} may have had commits that ${source} lacks, until ${timeText(found.at)}.`,
      detail: `No WAL is kept: ${problem}.`,
      command: null,
    };
  const when = first === last ? `at ${first}` : `from ${first} to ${last}`;
  const title = `${member} had ${complete ? '' : 'at least '}${commitsText(commits)} that ${source} lacks, made ${when}.`;
  if (keptCommits === 0) return { title, detail: `No WAL is kept: ${problem}.`, command: null };
  const until = `is kept until ${timeText(found.keptUntil)}`;
  const kept =
    keptCommits < commits
      ? `The WAL of only the first ${keptCommits} ${until}: ${problem}.`
      : `That WAL ${until}.`;
  return {
    title,
    detail: `${kept} To read the rows, run this on ${member}:`,
    command: sudo(`tenurectl backup restore-discarded ${id}`),
  };
}
