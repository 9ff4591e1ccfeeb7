/**
 * Finds this node's previous daemon and kills it if it hangs, so that it cannot resume beside this one.
 */
import { stat } from 'node:fs/promises';
import { uptime } from 'node:os';
import { join } from 'node:path';
import { z } from 'zod';
import type { Clock } from '../base/clock.ts';
import { readIfThere, writePrivate } from '../base/files.ts';
import { readJson } from '../base/json-file.ts';
import { bootId, identify, readProcess, signalProcess } from '../base/proc.ts';
import type { LoadedCredentials } from '../config/loaded-credentials.ts';
import type { Peers } from '../peers/peers.ts';
import { waitUntilGone } from '../postgres/process/wait-for-exit.ts';

const FILE = 'daemon.json';
/** The boot in which {@link FILE} was written. */
const BOOT_FILE = 'daemon.boot';
/** How long the previous daemon may take to answer. */
const ANSWER_MS = 3000;
/** How long the previous daemon may take to exit after SIGKILL. */
const EXIT_MS = 5000;

const recordSchema = z.object({
  pid: z.number().int().positive(),
  startTicks: z.number().int().nonnegative(),
  apiUrl: z.string(),
});

export type PreviousDaemon =
  | { readonly kind: 'none' }
  | { readonly kind: 'ended'; readonly why: string }
  /** The previous daemon is still there, so this one must not start. */
  | { readonly kind: 'healthy'; readonly why: string };

/** Finds the previous daemon, and kills it if it is frozen, exiting or unresponsive. Never rejects. */
export async function replacePreviousDaemon(
  stateDir: string,
  clock: Clock,
  peers: Pick<Peers, 'liveness'>,
): Promise<PreviousDaemon> {
  const record = await readJson(join(stateDir, FILE), recordSchema, 'ignore').catch(() => null);
  const found = record === null ? null : readProcess(record.pid);
  if (record === null || found === null || found.pid === process.pid) return { kind: 'none' };
  // The pid may have been reused, or belong to another container's namespace.
  if (found.startTicks !== record.startTicks) return { kind: 'none' };
  if (!(await isOfThisBoot(stateDir, clock))) return { kind: 'none' };
  const exiting = found.state === 'Z';
  const stopped = found.state === 'T' || found.state === 't';
  if (!stopped && !exiting && (await peers.liveness(record.apiUrl, ANSWER_MS)))
    return {
      kind: 'healthy',
      why: `Can't start; process ${found.pid} already manages this node`,
    };
  signalProcess(found, 'SIGKILL');
  const state = exiting ? 'was exiting' : stopped ? 'was stopped' : 'did not answer';
  if (await waitUntilGone(clock, [found], EXIT_MS))
    return {
      kind: 'ended',
      why: `killed the previous daemon (process ${found.pid}): it ${state}`,
    };
  return {
    kind: 'healthy',
    why: `Can't start; process ${found.pid} ${state} and did not exit after SIGKILL`,
  };
}

/** Records this process for the next run, which otherwise could not free the port of a frozen daemon. */
export async function recordDaemon(
  stateDir: string,
  apiUrl: string,
  loaded?: LoadedCredentials,
): Promise<void> {
  const own = identify(process.pid);
  if (own === null) return;
  try {
    await writePrivate(join(stateDir, FILE), `${JSON.stringify({ ...own, apiUrl, loaded })}\n`);
    // Written second, so that a crash in between never dates an old record to this boot.
    await writePrivate(join(stateDir, BOOT_FILE), bootId() ?? '');
  } catch {
    // Other users of the state directory report the problem.
  }
}

/**
 * After a reboot another service can have the same pid and start time. Returns false if the boot is
 * unknown.
 */
async function isOfThisBoot(stateDir: string, clock: Clock): Promise<boolean> {
  try {
    const boot = await readIfThere(join(stateDir, BOOT_FILE));
    if (boot) return boot === bootId();
    // Without a record of the boot, the file's age decides.
    const { mtimeMs } = await stat(join(stateDir, FILE));
    return clock.wall().getTime() - mtimeMs < uptime() * 1000;
  } catch {
    return false;
  }
}
