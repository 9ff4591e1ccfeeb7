/** The commits that a member had beyond a fork before its rewind or clone, as `why` and the notifications show them. */
import * as z from 'zod';
import { sudo } from './system-commands.ts';

export const DISCARDED_ID = /^\d+-[0-9A-F]+$/;

export const discardedCommits = () =>
  z.object({
    /** The member's timeline and the LSN of the fork. It names the folder of the kept WAL. */
    id: z.string().regex(DISCARDED_ID),
    /** When the member found them. All times are ISO 8601. */
    at: z.string(),
    /** The server from which it is rewound or cloned. */
    source: z.string(),
    commits: z.int(),
    /** False: some of that WAL could not be read, and may hold more. */
    complete: z.boolean(),
    firstCommitAt: z.string().nullable(),
    lastCommitAt: z.string().nullable(),
    /** How many of them, from the first on, are in the kept WAL. */
    keptCommits: z.int(),
    keptUntil: z.string(),
    /** Why not all of them are kept. */
    problem: z.string().nullable(),
  });

export type DiscardedCommits = Readonly<z.infer<ReturnType<typeof discardedCommits>>>;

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
