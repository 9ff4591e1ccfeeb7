/** Counts the rows that the commits beyond a fork have changed, by the file of their table. WAL has no names. */
import { readCommits } from '../wal/commits.ts';
import { readWalRecords, type WalSearch } from '../wal/records.ts';

const DEFAULT_TABLESPACE = 1663;
/** XLH_DELETE_IS_SUPER: INSERT … ON CONFLICT takes back the row that it has just inserted. */
const UNDOES_INSERT = 0x08;

/** Version 16 has changed the details of these records, but not their names or their blocks. */
const ROW_CHANGE =
  /tx: +(?<xid>\d+),.*? desc: (?<kind>INSERT|MULTI_INSERT|UPDATE|HOT_UPDATE|DELETE)\b(?<details>.*?)blkref #0: rel (?<file>\d+\/\d+\/\d+)/;
const TUPLES = /(\d+) tuples|ntuples: (\d+)/;
const FLAGS = /flags:? (0x\w+)/;
/** Tables in the tablespace pg_global are catalogs, and are of no interest here. */
const PATH = /\b(?:base|pg_tblspc\/(\d+)\/\w+)\/(\d+)\/(\d+)\b/g;

export interface FileChanges {
  readonly tablespace: number;
  readonly database: number;
  readonly filenode: number;
  inserts: number;
  updates: number;
  deletes: number;
  /** A commit has removed the file: its table was dropped, truncated or rewritten. */
  isRemoved: boolean;
  /** The file was created after the fork. On the new timeline, another table may have the same number. */
  isNew: boolean;
}

export interface CountedChanges {
  readonly files: readonly FileChanges[];
  /** False: a transaction may have begun to write before the WAL that was read. */
  readonly complete: boolean;
}

/** A gigabyte of WAL can hold millions of commits, which as a Set would not fit into the daemon's heap. */
class XidSet {
  readonly #pages = new Map<number, Uint8Array>();

  add(xid: number): void {
    const page = this.#pages.getOrInsertComputed(xid >>> 16, () => new Uint8Array(2 ** 13));
    const index = (xid & 0xffff) >>> 3;
    page[index] = (page[index] ?? 0) | (1 << (xid & 7));
  }

  has(xid: number): boolean {
    const byte = this.#pages.get(xid >>> 16)?.[(xid & 0xffff) >>> 3] ?? 0;
    return (byte & (1 << (xid & 7))) !== 0;
  }
}

/** Transaction ids wrap around. */
const precedes = (xid: number, other: number): boolean => ((xid - other) | 0) < 0;

function* filesIn(text: string): Generator<string> {
  for (const [, tablespace = DEFAULT_TABLESPACE, database, filenode] of text.matchAll(PATH))
    yield `${tablespace}/${database}/${filenode}`;
}

/**
 * @param search should begin before the fork, because a transaction that committed after it may have written earlier
 * @throws Error the WAL cannot be read
 */
export async function countChanges(search: WalSearch, forkLsn: number): Promise<CountedChanges> {
  const files = new Map<string, FileChanges>();
  const fileOf = (key: string): FileChanges => files.getOrInsertComputed(key, unchangedFile);
  const afterFork = { ...search, from: Math.max(search.from, forkLsn) };
  const committed = new XidSet();
  let oldest: number | null = null;
  const areCommitsRead = await readCommits(afterFork, (commit) => {
    if (commit.isOnlyPrepared) return;
    for (const xid of [commit.xid, ...commit.subtransactions]) committed.add(xid);
    for (const key of filesIn(commit.removedFiles)) fileOf(key).isRemoved = true;
    if (oldest === null || precedes(commit.xid, oldest)) oldest = commit.xid;
  });
  const onRows = (text: string): void => {
    const { xid, kind = '', details = '', file = '' } = ROW_CHANGE.exec(text)?.groups ?? {};
    if (xid !== undefined && committed.has(Number(xid))) addRows(fileOf(file), kind, details);
  };
  const onStorage = (text: string): void => {
    if (!text.includes('desc: CREATE')) return;
    for (const key of filesIn(text)) if (files.has(key)) fileOf(key).isNew = true;
  };
  const areRead = [
    areCommitsRead,
    await readWalRecords(search, 'Heap', onRows),
    await readWalRecords(search, 'Heap2', onRows),
    await readWalRecords(afterFork, 'Storage', onStorage),
  ];
  if (areRead.includes(false)) throw new Error('pg_waldump could not read all of the kept WAL');
  return { files: [...files.values()], complete: await beginsWithin(search, oldest) };
}

function unchangedFile(key: string): FileChanges {
  const [tablespace = 0, database = 0, filenode = 0] = key.split('/').map(Number);
  const rows = { inserts: 0, updates: 0, deletes: 0 };
  return { tablespace, database, filenode, ...rows, isRemoved: false, isNew: false };
}

function addRows(file: FileChanges, kind: string, details: string): void {
  if (kind === 'INSERT') file.inserts += 1;
  else if (kind === 'MULTI_INSERT') {
    const [, before16, from16] = TUPLES.exec(details) ?? [];
    file.inserts += Number(before16 ?? from16 ?? 0);
  } else if (kind !== 'DELETE') file.updates += 1;
  else if (Number(FLAGS.exec(details)?.[1]) & UNDOES_INSERT) file.inserts -= 1;
  else file.deletes += 1;
}

/**
 * Whether this WAL is known to hold all of a transaction. WAL has no record for the beginning of one. But PostgreSQL logs
 * the next transaction id every 15 s, and a transaction with that id or a later one has written nothing before.
 */
async function beginsWithin(search: WalSearch, xid: number | null): Promise<boolean> {
  if (xid === null) return true;
  let begins = false;
  await readWalRecords(search, 'Standby', (text) => {
    const next = /RUNNING_XACTS nextXid (\d+)/.exec(text)?.[1];
    begins ||= next !== undefined && !precedes(xid, Number(next));
  });
  return begins;
}
