/**
 * The lines of PostgreSQL's log that hint at damaged data. A hint proves nothing: any user can raise an error with such
 * a text, and the relation may have been dropped since. The daemon therefore reads the place itself before it acts.
 */
import type { Place } from '../../core/model/damage.ts';

/** A relation's file, with its segment. Unlike the text around it, it does not depend on `lc_messages`. */
const RELATION_FILE = String.raw`\b((?:base/\d+|global|pg_tblspc/\d+/PG_\d+_\d+/\d+)/\d+(?:_(?:fsm|vm|init))?)(?:\.(\d+))?\b`;

/** The errors of class XX that name no file. */
const WITHOUT_FILE = [
  'contains unexpected zero page',
  'contains corrupted page',
  'corrupted (?:page pointers|line pointer|item lengths)',
  'missing chunk number',
  'unexpected chunk (?:number|size)',
  'could not access status of transaction',
  'compressed (?:pglz |lz4 )?data is corrupt',
].join('|');

/** Perl and JavaScript read this expression alike. */
export const HINT_PATTERN = `${RELATION_FILE}|${WITHOUT_FILE}`;

export const BLOCKS_PER_SEGMENT = 131_072;

export interface Hints {
  readonly places: readonly Place[];
  /** An error of damaged data named no file, so only a scan can find the place. */
  readonly isVague: boolean;
}

export function hintsIn(log: string): Hints {
  const places = new Map<string, Place>();
  let isVague = false;
  const pattern = new RegExp(HINT_PATTERN);
  for (const line of log.split('\n')) {
    const [found, file, segment = '0'] = pattern.exec(line) ?? [];
    if (found === undefined) continue;
    if (file === undefined) {
      isVague = true;
      continue;
    }
    const block = blockIn(line, Number(segment));
    places.set(`${file} ${block}`, { file, block });
  }
  return { places: [...places.values()], isVague };
}

/** A query's error counts the block from the start of the relation, and a base backup's from the start of the segment. */
function blockIn(line: string, segment: number): number | null {
  const number = /\bblocks? (\d{1,10})\b/i.exec(line)?.[1];
  if (number === undefined) return null;
  const block = Number(number);
  return block < BLOCKS_PER_SEGMENT ? segment * BLOCKS_PER_SEGMENT + block : block;
}
