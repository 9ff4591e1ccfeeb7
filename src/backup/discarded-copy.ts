/**
 * Restores the commits that a rewind or a clone has discarded into a scratch server, by the steps of a restore's preview:
 * a backup from before the fork, the archive up to the fork, and then the WAL that the member has kept.
 */
import { once } from 'node:events';
import { appendFile, mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import * as z from 'zod';
import { messageOf } from '../base/errors.ts';
import { makePrivateFolder } from '../base/files.ts';
import { readJson, writeJson } from '../base/json-file.ts';
import { identify, isAlive } from '../base/proc.ts';
import { removeTree } from '../base/remove-tree.ts';
import { backupFolder, stanzaOf } from '../config/backup.ts';
import type { Config } from '../config/config.ts';
import { formatLsn, parseLsn } from '../core/model/lsn.ts';
import { type DiscardedRecord, folderOf } from '../postgres/discarded/record.ts';
import { type Commit, readCommits } from '../postgres/wal/commits.ts';
import { segmentName } from '../postgres/wal/wal-math.ts';
import { describeDamage, isClean, requireCatalog } from './catalog.ts';
import type { Connect } from './isolated-server.ts';
import { type PgBackRest, sectionOf } from './pgbackrest.ts';
import { findPrograms, QUERY_MS, type RecoveryPlan, replay, restoreFiles } from './recover.ts';
import { isInHistory } from './restore-window.ts';
import { requireRoom, watchRoom } from './room.ts';
import type { Task } from './task.ts';
import type { LocalWal } from './wal-scan.ts';

const ROOM_REMEDY = 'free some, or set tenure.backup.verify_dir';
/** In the copy's data directory, with a line `xid,time` for each transaction and subtransaction. */
const COMMITS_FILE = 'tenure_discarded_commits';
const DATABASES = `SELECT datname FROM pg_database
  WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2`;
const COMMITS_VIEW = `CREATE SCHEMA tenure_discarded;
  CREATE VIEW tenure_discarded.commits AS
  SELECT split_part(line, ',', 1)::xid AS xid, split_part(line, ',', 2)::timestamptz AS committed_at
  FROM unnest(string_to_array(pg_read_file('${COMMITS_FILE}'), chr(10))) AS line WHERE line <> ''`;

/** The repository has no backup to which the kept WAL could be applied. */
export class NoBackup extends Error {}

export interface DiscardedCopy {
  readonly socketDir: string;
  readonly commits: number;
  /** The backup from which it was restored. */
  readonly label: string;
}

export interface DiscardedRequest {
  readonly config: Config;
  readonly tool: PgBackRest;
  readonly record: DiscardedRecord;
  /** The only backup to consider. */
  readonly label: string | undefined;
  readonly onReady: (copy: DiscardedCopy) => Promise<void>;
}

/** Serves the copy until the task's signal, and then deletes it. It only reads the repository. */
export async function serveDiscarded(outer: Task, request: DiscardedRequest): Promise<void> {
  const { config, record, onReady } = request;
  const plan = await planDiscarded(outer, request);
  const damage = await describeDamage(outer, plan.tool, plan.backup);
  if (damage !== null) outer.warn?.(damage);
  const folder = await claimScratch(config);
  const dataDir = join(folder, 'data');
  const stop = new AbortController();
  const task = { ...outer, signal: AbortSignal.any([outer.signal, stop.signal]) };
  // Private, because it has trust authentication; short, because a socket's path is limited.
  const socketDir = await mkdtemp(join(tmpdir(), 'tenure-'));
  let isReady = false;
  try {
    const live = { dataDir: config.postgresql.data_dir, stateDir: config.tenure.state_dir };
    await requireRoom(folder, plan.backup.databaseBytes, ROOM_REMEDY, live);
    watchRoom(task, folder, ROOM_REMEDY, live).catch((error: unknown) => stop.abort(error));
    const walFolder = resolve(folderOf(config.tenure.state_dir, record.id));
    await restoreFiles(task, plan, dataDir, join(folder, 'tablespaces'));
    const list = commitList(task, plan, record, join(dataDir, COMMITS_FILE));
    await replay(task, plan, {
      dataDir,
      folder,
      local: { folder: walFolder, endLsn: record.wal.endLsn, onChecked: list.onChecked },
      overrides: {
        fsync: 'off',
        default_transaction_read_only: 'on',
        unix_socket_directories: socketDir,
      },
      allowTablespace: async ({ location }) => {
        throw new Error(
          `a tablespace was created in ${location} after backup ${plan.backup.label} began, and replaying that would overwrite the live one`,
        );
      },
      work: async (connect) => {
        await finishCopy(task, connect, config.postgresql.database, record.wal.endLsn);
        await list.addPrepared(connect, config.postgresql.database);
        isReady = true;
        await onReady({ socketDir, commits: list.count(), label: plan.backup.label });
        if (!task.signal.aborted) await once(task.signal, 'abort');
      },
    });
  } catch (error) {
    if (!isReady || !outer.signal.aborted) throw error;
  } finally {
    stop.abort();
    for (const path of [socketDir, folder]) await removeTree(path);
  }
}

/** The member's own history counts, whatever the newest one in the archive is. @throws NoBackup */
async function planDiscarded(
  task: Task,
  { config, tool, record: { wal }, label }: DiscardedRequest,
): Promise<RecoveryPlan> {
  const { timeline, history, forkLsn, version } = wal;
  const lastSegment = segmentName(timeline, wal.endLsn - 1, wal.segmentSize);
  const lineage = { timeline, history, lastSegment };
  const catalog = await requireCatalog(task, tool);
  const usable = [...catalog.earlier, catalog]
    .filter(({ systemIdentifier }) => systemIdentifier === Number(wal.systemIdentifier))
    .flatMap(({ backups }) => backups)
    .filter((one) => isInHistory(one, lineage) && one.stopLsn <= forkLsn)
    .filter((one) => one.label === (label ?? one.label));
  const backup = usable.findLast(isClean) ?? usable.at(-1);
  if (backup === undefined)
    throw new NoBackup(
      `stanza ${tool.stanza} has no backup ${label === undefined ? '' : `${label} `}from before the fork at ${formatLsn(forkLsn)}`,
    );
  const program = await findPrograms(task, config, version, true).catch((error: unknown) => {
    throw new Error(`the backup needs PostgreSQL ${version}, but ${messageOf(error)}`);
  });
  return { config, tool, target: { kind: 'end' }, backup, lineage, program, isEarlier: false };
}

/** Deletes what a killed command has left. @throws Error another one runs */
async function claimScratch(config: Config): Promise<string> {
  const parent = sectionOf(config).verify_dir ?? backupFolder(config);
  const folder = join(parent, `discarded-${stanzaOf(config)}-${config.name}`);
  const file = join(folder, 'owner.json');
  const owner = await readJson(file, z.object({ pid: z.int(), startTicks: z.number() }), 'ignore');
  if (owner !== null && isAlive(owner))
    throw new Error(`process ${owner.pid} already serves a copy in ${folder}; end it first`);
  await removeTree(folder);
  await makePrivateFolder(folder);
  await writeJson(file, identify(process.pid) ?? {});
  return folder;
}

interface CommitList extends Pick<LocalWal, 'onChecked'> {
  /** Once the WAL is replayed: adds the transactions that were prepared after the fork, and are so still. */
  addPrepared(connect: Connect, database: string): Promise<void>;
  count(): number;
}

/** Unlike the member's own count, it includes the commits in WAL that only the archive still has. */
function commitList(
  { clock, signal, warn }: Task,
  { program }: RecoveryPlan,
  { wal: { forkLsn } }: DiscardedRecord,
  file: string,
): CommitList {
  let [count, next] = [0, forkLsn];
  const prepared = new Map<number, Commit>();
  const linesOf = ({ xid, subtransactions, time }: Commit): string =>
    [xid, ...subtransactions].map((one) => `${one},${time}\n`).join('');
  const onChecked: LocalWal['onChecked'] = async (folder, start, to) => {
    if (to <= forkLsn) return;
    const from = Math.max(start, forkLsn);
    const search = { waldump: program('pg_waldump'), folder, timeline: 1, from, to, clock, signal };
    const lines: string[] = [];
    await readCommits(search, (commit) => {
      // A later range may end that transaction.
      if (commit.isOnlyPrepared) prepared.set(commit.xid, commit);
      // The ranges overlap.
      if (commit.isOnlyPrepared || commit.lsn < next) return;
      [count, next] = [count + 1, commit.lsn + 1];
      lines.push(linesOf(commit));
    });
    await appendFile(file, lines.join(''));
  };
  const addPrepared: CommitList['addPrepared'] = async (connect, database) => {
    const sql = 'SELECT transaction, quote_literal(gid) AS gid, database FROM pg_prepared_xacts';
    for (const row of await connect(database, (session) => session.query(sql, QUERY_MS))) {
      const commit = prepared.get(Number(row.transaction));
      if (commit === undefined) continue;
      count += 1;
      await appendFile(file, linesOf(commit));
      warn?.(
        `one of these transactions was only prepared. To read its rows, run this in database ${row.database} of the separate server: COMMIT PREPARED ${row.gid}`,
      );
    }
  };
  return { onChecked, addPrepared, count: () => count };
}

/** PostgreSQL takes a file that it cannot read for the end of the WAL, so the position is checked. */
async function finishCopy(
  task: Task,
  connect: Connect,
  database: string,
  endLsn: number,
): Promise<void> {
  const query = (name: string, sql: string) =>
    connect(name, (session) => session.query(sql, QUERY_MS));
  const [row] = await query(database, 'SELECT pg_last_wal_replay_lsn() AS lsn');
  if (parseLsn(String(row?.lsn)) < endLsn)
    throw new Error(
      `recovery stopped at ${row?.lsn}, before the last kept commit at ${formatLsn(endLsn)}`,
    );
  for (const { datname } of await query(database, DATABASES))
    await query(String(datname), COMMITS_VIEW).catch((error: unknown) =>
      task.warn?.(`database ${datname} gets no view tenure_discarded.commits: ${messageOf(error)}`),
    );
}
