/** The source makes the restored or kept data ready to start as the primary, while the cluster still serves. */
import { join } from 'node:path';
import type { Connect } from '../backup/isolated-server.ts';
import { describePrepared } from '../backup/prepared-transactions.ts';
import { QUERY_MS } from '../backup/recover.ts';
import type { RestoreRequest, RestoreSwitch } from '../core/model/restore.ts';
import { filesIn, isArchivable, timelineOf } from '../postgres/archive/wal-files.ts';
import { databaseOf, readControl } from '../postgres/parts.ts';
import { createRoles, setSuperuser, setVerifiers } from '../postgres/sql/roles.ts';
import { recoveryTimeline } from '../postgres/wal/controlfile.ts';
import { select } from '../replacement/inspect.ts';
import { deleteFile, disable, enable } from '../replacement/logged-files.ts';
import { requireIntactCopy } from './copy.ts';
import { clearServer, withCopyServer } from './copy-server.ts';
import { abandonedName, RESTORED } from './member-step.ts';
import { recordedWarnings, updateRequest, type Work } from './record.ts';
import { chooseTimeline, skipTimelines } from './timelines.ts';

type Verifiers = Readonly<Record<string, string | null>>;

const VERIFIERS = 'SELECT json_object_agg(rolname, rolpassword) AS verifiers FROM pg_authid';
const SUBSCRIPTIONS = `SELECT datname, quote_ident(subname) AS name
  FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE subenabled AND datallowconn`;

async function presentVerifiers({ context }: Work): Promise<Verifiers> {
  return (await select<{ verifiers: Verifiers }>(context.parts, VERIFIERS)).verifiers;
}

export async function prepareRestored(work: Work, request: RestoreRequest): Promise<void> {
  const verifiers = await presentVerifiers(work);
  await requireIntactCopy(work, request);
  await withCopyServer(work, { folder: work.folders.path(RESTORED) }, async (connect) => {
    for (const text of await disableSubscriptions(work, connect))
      work.context.parts.log('warning', text);
    await setPasswords(work, connect, verifiers);
  });
  await updateRequest(work, request, { phase: 'prepared' });
}

/**
 * Prepares a rollback. The kept data are promoted to a timeline above the restored one, because standbys and later
 * restores follow the highest timeline.
 */
export async function prepareKept(
  work: Work,
  request: RestoreRequest,
  last: RestoreSwitch,
): Promise<void> {
  const name = abandonedName(last.timeline);
  const folder = work.folders.path(name);
  // The member may have no running server, as while it waits for its clone. The roles then keep their passwords from
  // before the restore.
  const verifiers = await presentVerifiers(work).catch(() => ({}));
  await work.folders.requireComplete(name);
  await clearServer(work, folder);
  await enable(folder, work.context.parts.log);
  let timeline = recoveryTimeline(await readControl(work.context.parts, folder));
  let warnings: string[] = [];
  try {
    if (timeline < last.timeline) await promote(work, folder, timeline, last);
    await withCopyServer(work, { folder }, async (connect) => {
      const disabled = await disableSubscriptions(work, connect);
      await setPasswords(work, connect, verifiers);
      const prepared = await describePrepared(connect, databaseOf(work.context.parts.options));
      warnings = recordedWarnings(work, [...prepared, ...disabled]);
    });
    ({ timeline } = await readControl(work.context.parts, folder));
  } finally {
    await disable(folder, work.context.parts.log);
  }
  await updateRequest(work, request, { phase: 'prepared', timeline, warnings });
}

async function promote(
  work: Work,
  folder: string,
  from: number,
  last: RestoreSwitch,
): Promise<void> {
  const { parts, store } = work.context;
  const timeline = chooseTimeline(await store.read(), last.timeline);
  // The files of an interrupted promotion would be archived as a timeline that never served.
  for (const path of [join(folder, 'pg_wal'), join(folder, 'pg_wal', 'archive_status')])
    for (const name of await filesIn(path))
      if (isArchivable(name.replace(/\.(?:ready|done)$/, '')) && timelineOf(name) > last.timeline)
        await deleteFile(join(path, name), parts.log);
  await skipTimelines(folder, from, timeline);
  const overrides = { restore_command: 'exit 1' };
  await withCopyServer(work, { folder, signalFile: 'recovery.signal', overrides }, async () =>
    parts.log('info', `promoted the data in ${folder} to timeline ${timeline}`),
  );
}

/**
 * Disables the subscriptions. A publisher does not resend the changes that it has sent to the abandoned data, so a
 * subscription would skip them without an error.
 * @returns a warning for each
 */
async function disableSubscriptions(
  { context: { parts } }: Work,
  connect: Connect,
): Promise<string[]> {
  const query = (database: string, sql: string) =>
    connect(database, (session) => session.query(sql, QUERY_MS));
  const warnings: string[] = [];
  for (const { datname, name } of await query(databaseOf(parts.options), SUBSCRIPTIONS)) {
    await query(String(datname), `ALTER SUBSCRIPTION ${name} DISABLE`);
    warnings.push(
      `the subscription ${name} in the database ${datname} is disabled, because its publisher does not resend changes`,
    );
  }
  return warnings;
}

/**
 * Gives the roles their present passwords. This also ends the WAL segment, so that it is archived right after the
 * switch: a later restore follows the newest timeline that has a segment in the archive.
 */
function setPasswords({ context }: Work, connect: Connect, verifiers: Verifiers): Promise<void> {
  const { options } = context.parts;
  return connect(databaseOf(options), async (session) => {
    await setSuperuser(session, options);
    await createRoles(session, options);
    await setVerifiers(session, verifiers);
    await session.query('SELECT pg_switch_wal()', QUERY_MS);
  });
}
