/** Supports PostgreSQL's slot synchronization worker, and checks its results. */

import { escapeIdentifier, escapeLiteral } from 'pg';
import { TimeoutError, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { identify, signalProcess } from '../../base/proc.ts';
import { pollUntil } from '../../base/wait.ts';
import type { SlotsOnDisk, Upstream } from '../../core/model/model.ts';
import { isLasting } from '../../core/slots/consumer-slots.ts';
import { HAS_FAILOVER_SLOTS } from '../../core/slots/logical-plan.ts';
import { tryLogin } from '../diagnostics/logins.ts';
import type { Parts } from '../parts.ts';
import { NotBegun } from '../postgres.ts';
import { localReplicationSession, ownSession } from '../sql/local-session.ts';
import { ACTIVITY, SLOT_DEFINITION, SLOTS, slotFlag } from '../sql/lock-free-views.ts';
import type { Session } from '../sql/session.ts';
import { IS_USABLE, QUERY_MS } from './logical-queries.ts';
import { logicalSlotsOnDisk } from './slot-files.ts';

/** Covers two restarts of the worker, which the postmaster delays by up to 10 s each. */
const COPIES_MS = 25_000;
const POLL_MS = 250;
/** How long the change of a slot may take before its consumer is disconnected, and how long in all. */
const ALTER_MS = { unhindered: 100, most: 10_000 };
const ASKING = { waitForLogin: true, keepMs: 30_000 };

const SYNC_WORKER = `${ACTIVITY} a WHERE backend_type = 'slotsync worker'`;
/** A slot's catalog_xmin advances only at such a record, and a temporary copy waits for that. */
export const LOG_SNAPSHOT = 'SELECT pg_log_standby_snapshot()';

/**
 * Lists the names of failover slots. The name of a copied slot is followed by its definition, which a copy must share.
 * @param copied the slots to consider besides failover slots
 */
function usableSql(copied: readonly string[], withFailover = true): string {
  // A query of failover slots alone needs no privilege to read files.
  const isCopied =
    copied.length === 0
      ? 'false'
      : `slot_name IN (${copied.map(escapeLiteral).join(', ')}) AND ${IS_USABLE}`;
  const entry = `slot_name || CASE WHEN ${slotFlag('failover')} THEN '' ELSE ' ' || ${SLOT_DEFINITION} END`;
  return `SELECT string_agg(${entry}, ',') AS answer FROM ${SLOTS} s WHERE CASE WHEN ${slotFlag('failover')}
    THEN ${withFailover} AND NOT temporary AND wal_status IS DISTINCT FROM 'lost' AND confirmed_flush_lsn IS NOT NULL
    ELSE ${isCopied} END`;
}

const nameIn = (entry: string): string => entry.replace(/ .*/, '');

/**
 * Ends a synchronization worker that waits for a lost primary. Such a worker notices no reload. In some minor versions
 * it notices no promotion either, and the promotion then waits for it. Never rejects.
 */
export async function stopBlockedSync({ configuration, session, log }: Parts): Promise<void> {
  if (!configuration.failover) return;
  const sql = `SELECT pg_terminate_backend(pid) FROM ${SYNC_WORKER} AND wait_event ILIKE 'libpq%'`;
  try {
    await session.query(sql, QUERY_MS);
  } catch (error) {
    log('info', `could not check the slot synchronization worker: ${messageOf(error)}`);
  }
}

/** An idle worker sleeps for up to 30 s. SIGUSR1 only sets its latch. @throws as Session.query */
export async function wakeSync(session: Session): Promise<void> {
  const sql = `SELECT pid FROM ${SYNC_WORKER} AND wait_event = 'ReplicationSlotsyncMain'`;
  const [row] = await session.query(sql, QUERY_MS);
  const worker = row && identify(Number(row.pid));
  if (worker) signalProcess(worker, 'SIGUSR1');
}

/**
 * Makes a slot a failover slot. PostgreSQL waits until the slot is free, so a consumer that streams is disconnected. The
 * command is sent first, so that it gets the slot before the consumer is back. A consumer that reads by SQL is awaited.
 * @throws as Session.query
 */
export async function enableFailover(parts: Parts, session: Session, name: string): Promise<void> {
  using replication = localReplicationSession(parts);
  const [own] = await replication.query('SELECT pg_backend_pid() AS pid', QUERY_MS);
  const terminate = (which: string): Promise<unknown> =>
    session.query(
      `SELECT pg_terminate_backend(pid) FROM ${ACTIVITY} a WHERE backend_type = 'walsender' AND ${which}`,
      QUERY_MS,
    );
  const isOwn = `pid = ${Number(own?.pid)}`;
  const holds = `pid IN (SELECT active_pid FROM ${SLOTS} WHERE slot_name = ${escapeLiteral(name)})`;
  const command = `ALTER_REPLICATION_SLOT ${escapeIdentifier(name)} (FAILOVER true)`;
  const altered = replication.query(command, ALTER_MS.most);
  try {
    await within(parts.clock, ALTER_MS.unhindered, 'the slot', altered).catch(
      async (error: unknown) => {
        if (error instanceof TimeoutError) await terminate(`${holds} AND NOT ${isOwn}`);
        await altered;
      },
    );
  } catch (error) {
    // A command that waits for the slot does not notice the end of its connection.
    await terminate(isOwn);
    throw error;
  }
}

/** False also if the member does not answer. */
export async function hasTemporaryCopy({ upstreams }: Parts, member: Upstream): Promise<boolean> {
  const sql = `SELECT slot_name AS answer FROM ${SLOTS} WHERE synced AND temporary`;
  return (await upstreams.select(member, sql, QUERY_MS, ASKING).catch(() => null)) !== null;
}

/** Why the worker's login is refused by that member. Null: it is accepted, or the member does not answer. */
export async function refusedSyncLogin(
  { options }: Parts,
  target: Upstream,
): Promise<string | null> {
  // As in primary_conninfo.
  const asWorker = { ...options, rewind: options.replication, database: 'postgres' };
  const { outcome, error } = await tryLogin(asWorker, target, 'rewind');
  return outcome === 'hba' || outcome === 'refused' ? error : null;
}

/** Why a failover slot could not be synchronized from one of these members. */
export async function syncObstacle(
  parts: Parts,
  members: readonly Upstream[],
): Promise<string | null> {
  if ((await parts.configuration.userSyncsSlots()) === false)
    return 'sync_replication_slots is off';
  const refusals = await Promise.all(members.map((member) => refusedSyncLogin(parts, member)));
  return refusals.find((why) => why !== null) ?? null;
}

/** The failover slots and `copied` slots that would survive a promotion of that member, as `usableSql` lists them. Null: it does not answer. */
export async function usableSlots(
  { upstreams }: Parts,
  member: Upstream,
  copied: readonly string[] = [],
): Promise<readonly string[] | null> {
  return await upstreams.select(member, usableSql(copied), QUERY_MS, ASKING).then(
    (answer) => answer?.split(',') ?? [],
    () => null,
  );
}

/**
 * See {@link Postgres.protectedSlots}. A failed query gives no slots, because a primary that cannot answer must still
 * be able to step down.
 */
export async function protectedSlots({
  configuration,
  session,
}: Parts): Promise<Readonly<Record<string, string>>> {
  const { keepsConsumerSlots, copiedSlots = [] } = configuration.settings;
  if (!keepsConsumerSlots && copiedSlots.length === 0) return {};
  const isProtected = (name: string): boolean =>
    (keepsConsumerSlots && isLasting(name)) || copiedSlots.some((slot) => slot.name === name);
  const sql = `SELECT slot_name, ${SLOT_DEFINITION} AS definition FROM ${SLOTS} s
    WHERE NOT temporary AND confirmed_flush_lsn IS NOT NULL`;
  const rows = await session.query(sql, QUERY_MS).catch(() => []);
  const slots = rows.map((row) => [row.slot_name ?? '', row.definition ?? ''] as const);
  return Object.fromEntries(slots.filter(([name]) => isProtected(name)));
}

/** See {@link Postgres.logicalSlotsOnDisk}. The cluster has no primary meanwhile, so a slow disk is not awaited. */
export async function slotsAfterShutdown({ clock, places }: Parts): Promise<SlotsOnDisk | null> {
  const slots = logicalSlotsOnDisk(places.dataDir);
  return await within(clock, QUERY_MS, 'pg_replslot', slots).catch(() => null);
}

/** See {@link Postgres.awaitSlotCopies}. */
export async function awaitSlotCopies(
  parts: Parts,
  candidates: readonly Upstream[],
  onWait: () => void,
): Promise<readonly Upstream[]> {
  const { clock, configuration, log } = parts;
  // The settings do not name a slot that is newer than the last HA cycle.
  const present = Object.keys(await protectedSlots(parts));
  const configured = [
    ...(configuration.settings.copiedSlots ?? []).map(({ name }) => name),
    ...present,
  ];
  const synchronizes =
    (Boolean(configuration.failover) || present.length > 0) &&
    (await configuration.userSyncsSlots()) !== false;
  if (candidates.length === 0 || (!synchronizes && configured.length === 0)) return candidates;
  const deadline = clock.now() + COPIES_MS;
  using session = ownSession(parts, '-c search_path=pg_catalog');
  const ownSlots = async (withFailover: boolean): Promise<string[]> => {
    // A primary that cannot answer must still be able to step down.
    const [row] = await session
      .query(usableSql(configured, withFailover), QUERY_MS)
      .catch(() => []);
    return row?.answer?.split(',') ?? [];
  };
  const copied = configured.length > 0 ? (await ownSlots(false)).map(nameIn) : [];
  for (let first = true; ; first = false) {
    const slots = await ownSlots(synchronizes);
    const found = await Promise.all(candidates.map((member) => usableSlots(parts, member, copied)));
    const missing = found.map((copies) => slots.filter((slot) => copies?.includes(slot) === false));
    const ready = candidates.filter((_member, index) => missing[index]?.length === 0);
    if (ready.length > 0) return ready;
    const what = `${candidates[0]?.name} has no usable copy of logical slot ${missing[0]?.map(nameIn).join(', ')}`;
    if (clock.now() >= deadline)
      throw new NotBegun(
        `${what}; nothing was stopped: let the consumer catch up or restart that standby (see tenurectl doctor), or give up the slot with tenurectl failover`,
      );
    if (first) log('info', `the switchover waits: ${what}`);
    onWait();
    if (synchronizes && configuration.failover)
      await session.query(LOG_SNAPSHOT, QUERY_MS).catch(() => []);
    await clock.wait(POLL_MS);
  }
}

/**
 * A promotion would bring a dropped failover slot back if PostgreSQL's worker had not dropped the copy yet. Nothing else
 * can drop it on a standby. The slot does less harm than a refused switchover, so the wait ends with a warning.
 */
export async function awaitDroppedCopies(
  { clock, configuration, log, session, upstreams }: Parts,
  candidates: readonly Upstream[],
  onWait: () => void,
): Promise<void> {
  if (!configuration.settings.failoverCopies || (await configuration.userSyncsSlots()) === false)
    return;
  const ownSql = `SELECT (SELECT string_agg(slot_name, ',') FROM ${SLOTS}) AS names
    WHERE current_setting('server_version_num')::int >= ${HAS_FAILOVER_SLOTS}`;
  const copiesSql = `SELECT string_agg(slot_name, ',') AS answer FROM ${SLOTS} WHERE synced AND NOT temporary`;
  const leftovers = async (): Promise<string> => {
    const [own] = await session.query(ownSql, QUERY_MS).catch(() => []);
    if (own === undefined) return '';
    const answers = await Promise.all(
      candidates.map((one) => upstreams.select(one, copiesSql, QUERY_MS, ASKING).catch(() => null)),
    );
    const copies = new Set(answers.flatMap((answer) => answer?.split(',') ?? []));
    return [...copies].filter((name) => !own.names?.split(',').includes(name)).join(', ');
  };
  const first = await leftovers();
  if (first === '') return;
  log('info', `the switchover waits: a candidate still has a copy of the dropped slot ${first}`);
  const look = async (): Promise<string> => {
    onWait();
    return await leftovers();
  };
  const limits = { limitMs: COPIES_MS, everyMs: POLL_MS };
  const last = await pollUntil(clock, limits, look, (names) => names === '');
  if (last !== '')
    log('warning', `the switchover may bring back the dropped slot ${last}; if so, drop it again`);
}
