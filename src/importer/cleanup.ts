/** Undoes an unfinished import. Uses new connections, because the old ones may be lost or busy. */
import { messageOf } from '../base/errors.ts';
import type { Connection, Endpoint } from './connection.ts';
import { ForeignContents } from './contents.ts';
import { dropPlaceholders } from './handover.ts';
import { Job, type Operator } from './job.ts';
import { setSubscriptions } from './logical/own-subscriptions.ts';
import { removePassword } from './logical/passfile.ts';
import { dropSlot, dropSubscription } from './logical/replication.ts';
import {
  admitting,
  dropReverse,
  RECORD,
  readRecord,
  reverseName,
  reverseOf,
  unsubscribeSource,
} from './logical/reverse.ts';
import { allowConnections, connectBeside, isClosed } from './logical/source-access.ts';
import { alterDatabase, Target } from './target.ts';

/** For each side. Long enough for a failover with the default ttl. */
const CLEANUP_MS = 60_000;
const RETRY_MS = 500;

/**
 * The marker decides: without it the target may already take writes, so it is kept and the source
 * stays closed. It is removed last, so that an interrupted cleanup can be repeated.
 * @returns whether the target held an unfinished import
 */
export async function cleanUp(job: Job, target: Target, source: Endpoint | null): Promise<boolean> {
  const marker = await target.marker();
  const { importName, admin } = target;
  if (marker?.replicates !== undefined && marker.replicates !== source?.database)
    throw new Error(
      `the unfinished import came from database "${marker.replicates}"; name that source`,
    );
  await terminateSessions(job, admin, importName);
  if (await admin.exists('SELECT FROM pg_subscription WHERE subname = $1', [importName])) {
    const copy = await target.connect();
    await dropSubscription(copy, importName);
    copy.close();
  }
  await removePassword(admin, importName);
  // Without the marker and a slot, the role is that of a killed trial.
  const reverse = await reverseName(target);
  const slot = 'SELECT FROM pg_replication_slots WHERE slot_name = $1';
  if (marker !== null || !(await admin.exists(slot, [reverse])))
    await dropReverse(job, admin, reverse);
  // A failover can lose the marker of an import that has already created its slot.
  if (source !== null && (marker === null || marker.replicates !== undefined))
    await cleanSource(job, source, importName, marker !== null);
  if (marker !== null) await target.discard(marker);
  if (marker !== null) await dropPlaceholders(admin);
  return marker !== null;
}

/** @returns a sentence on the state that both sides are left in */
export async function cleanUpAfterFailure(
  operator: Operator,
  failed: Target,
  source: Endpoint | null,
): Promise<string> {
  operator.terminal.say('Cleaning up');
  try {
    // The source's clients must not wait for the target to get a new leader.
    if (source !== null && failed.state === 'unfinished')
      await retried(operator, (job) => cleanSource(job, source, failed.importName, true));
    const discarded = await retried(operator, async (job) =>
      cleanUp(job, await Target.lock(job, failed.admin.endpoint.user, failed.database), source),
    );
    return discarded || failed.state === 'unfinished' ? failed.undone : keptNotice(source !== null);
  } catch (error) {
    if (error instanceof ForeignContents) return error.message;
    return `The cleanup failed too (${messageOf(error)}); run the same command with --cleanup`;
  }
}

/** @returns '', or a sentence to append to the error of the dry run */
export async function removeRehearsal(operator: Operator, failed: Target): Promise<string> {
  try {
    await retried(operator, async (job) =>
      (await Target.lock(job, failed.admin.endpoint.user, failed.database)).dropRehearsal(),
    );
    return '';
  } catch (error) {
    return `. Database ${failed.rehearsalName} is left (${messageOf(error)}); repeat the command with --cleanup instead of --dry-run`;
  }
}

export function keptNotice(logical: boolean): string {
  return `The target database was already open to clients and is kept${logical ? '; the source stays closed' : ''}`;
}

export async function retried<T>(operator: Operator, work: (job: Job) => Promise<T>): Promise<T> {
  const job = new Job(operator, new AbortController());
  let problem = `not finished after ${CLEANUP_MS / 1000} s`;
  const attempts = async (): Promise<T> => {
    for (;;) {
      try {
        return await work(job).finally(() => job.close());
      } catch (error) {
        if (error instanceof ForeignContents) throw error;
        job.signal.throwIfAborted();
        if (messageOf(error) !== problem) job.say(`Cleaning up: ${messageOf(error)}; retrying`);
        problem = messageOf(error);
      }
      await job.clock.wait(RETRY_MS, job.signal);
    }
  };
  return await job.within(CLEANUP_MS, () => problem, attempts);
}

async function cleanSource(
  job: Job,
  source: Endpoint,
  name: string,
  reopen: boolean,
): Promise<void> {
  const beside = await connectBeside(job, source);
  // One of them could otherwise still close the database or create the slot.
  await terminateSessions(job, beside, name);
  const closed = await isClosed(beside, source.database);
  if (closed && reopen) {
    await beside.query(allowConnections(source.database, true));
    job.say('The source accepts connections again');
  }
  await dropSlot(job, beside, name);
  if (closed && !reopen) return;
  const inside = await job.connect(source);
  if (reopen) {
    const reverse = reverseOf(name);
    const record = await readRecord(beside, source.database, reverse);
    await unsubscribeSource(inside, reverse, record);
    if (record !== null) {
      await setSubscriptions(inside, record.subscriptions ?? [], 'enabled');
      await alterDatabase(beside, source.database, [...admitting(record), `RESET ${RECORD}`]);
    }
  }
  // A standby rejects even DROP PUBLICATION IF EXISTS.
  if (await inside.exists('SELECT FROM pg_publication WHERE pubname = $1', [name]))
    await inside.query(`DROP PUBLICATION ${name}`);
}

export function terminateSessions(job: Job, admin: Connection, name: string): Promise<void> {
  const terminate =
    'SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = $1';
  return job.until(async () => (await admin.query(terminate, [name])).length === 0);
}
