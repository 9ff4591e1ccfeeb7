/** A member's changes to `tenure/restore`. */
import {
  isConfirmed,
  type RestoreRecord,
  type RestoreRequest,
  type RestoreSwitch,
} from '../core/model/restore.ts';
import type { JournalFile } from '../replacement/journal.ts';
import type { Context } from './context.ts';
import type { Folders } from './folders.ts';
import type { Journal } from './journal.ts';

const RETRY_MS = 1000;
/** These limits keep the record small, because every HA cycle reads it. */
const ERROR_LENGTH = 600;
const MOST_WARNINGS = 10;

export interface Work {
  readonly context: Context;
  readonly signal: AbortSignal;
  readonly folders: Folders;
  readonly journalFile: JournalFile<Journal>;
}

/**
 * Retries through an outage of etcd, because the write may record the result of hours of work.
 * @throws the signal's reason
 */
async function update(
  { context: { store, parts }, signal }: Work,
  change: (record: RestoreRecord) => RestoreRecord | null,
): Promise<void> {
  for (;;) {
    signal.throwIfAborted();
    try {
      const { restore } = await store.read();
      const changed = restore && change(restore);
      if (!changed || (await store.restore.replace(changed, restore.modRevision))) return;
    } catch {
      await parts.clock.wait(RETRY_MS, signal);
    }
  }
}

/** Does nothing if the request has left the phase of `seen`. */
export function updateRequest(
  work: Work,
  seen: RestoreRequest,
  change: Partial<RestoreRequest>,
): Promise<void> {
  return update(work, ({ request, last }) =>
    request?.id === seen.id && request.phase === seen.phase
      ? { last, request: { ...request, ...change } }
      : null,
  );
}

export function updateSwitch(
  work: Work,
  seen: RestoreSwitch | undefined,
  change: (last: RestoreSwitch) => Partial<RestoreSwitch>,
): Promise<void> {
  return update(work, ({ request, last }) =>
    last !== undefined && last.id === seen?.id
      ? { request, last: { ...last, ...change(last) } }
      : null,
  );
}

/** Logs all of them, and returns those that fit into the record. */
export function recordedWarnings({ context }: Work, all: readonly string[]): string[] {
  for (const text of all) context.parts.log('warning', text);
  const more = all.length - MOST_WARNINGS;
  return [
    ...all
      .slice(0, MOST_WARNINGS)
      .map((text) => text.replace(/\p{Cc}/gu, ' ').slice(0, ERROR_LENGTH)),
    ...(more > 0 ? [`the log of ${context.name} has ${more} more warnings`] : []),
  ];
}

/** A confirmed restore returns to its preview, so that the copy need not be made again. */
export async function giveUp(work: Work, request: RestoreRequest, why: string): Promise<void> {
  work.signal.throwIfAborted();
  const phase = isConfirmed(request) && request.point !== null ? 'preview' : 'failed';
  work.context.parts.log('error', `the restore in place has stopped: ${why}`, {
    event: 'restore.failed',
  });
  await updateRequest(work, request, { phase, error: why.slice(0, ERROR_LENGTH) });
}
