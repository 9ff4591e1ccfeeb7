/** What `why`, the log and the notifications say of discarded commits. */
import type { DiscardedCommits, TableChanges } from './discarded-commits.ts';
import { sudo } from './system-commands.ts';

const timeText = (iso: string): string => `${iso.slice(0, 19).replace('T', ' ')} UTC`;

const counted = (count: number, noun: string): string =>
  `${count} ${noun}${count === 1 ? '' : 's'}`;

export const commitsText = (count: number): string => counted(count, 'commit');

export interface DiscardedText {
  readonly title: string;
  /** One sentence for each table that they changed. Empty until the member has counted that. */
  readonly tables: string[];
  /** What has become of their WAL. It ends with a colon if there is a command. */
  readonly detail: string;
  readonly command: string | null;
}

export function discardedText(member: string, found: DiscardedCommits): DiscardedText {
  return { ...keptText(member, found), tables: tableSentences(found) };
}

function tableSentences({ changes }: DiscardedCommits): string[] {
  if (changes === undefined) return [];
  const { tables, otherTables, complete } = changes;
  if (tables.length === 0)
    return [
      complete
        ? 'They changed no rows outside the catalogs.'
        : 'The kept WAL changes no rows outside the catalogs.',
    ];
  return [
    ...tables.map((table) => tableSentence(table, complete)),
    ...(otherTables > 0 ? [`They also changed ${counted(otherTables, 'other table')}.`] : []),
  ];
}

function tableSentence(changes: TableChanges, isComplete: boolean): string {
  const { database, table, file, inserts, updates, deletes, replaced } = changes;
  const subject = table === null ? `An unnamed table (file ${file})` : `Table ${table}`;
  const rows = `${counted(inserts, 'insert')}, ${counted(updates, 'update')} and ${counted(deletes, 'delete')}`;
  const facts = [
    ...(inserts + updates + deletes > 0 ? [`had ${isComplete ? '' : 'at least '}${rows}`] : []),
    ...(replaced ? ['was dropped, truncated or rewritten'] : []),
  ];
  const sentence = `${subject}${database === null ? '' : ` in database ${database}`} ${facts.join(', and ')}.`;
  // The names are a user's text, and must not control the terminal.
  return sentence.replace(/\p{Cc}/gu, ' ');
}

function keptText(member: string, found: DiscardedCommits): Omit<DiscardedText, 'tables'> {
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
