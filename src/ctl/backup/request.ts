/** Submits a job through etcd and follows it. The job goes on if this process ends. */
import { randomUUID } from 'node:crypto';
import { SILENCE_MS } from '../../backup/plan.ts';
import {
  CANCELLED,
  endJob,
  type Job,
  KIND_NAMES,
  resultKey,
  type State,
  submit,
} from '../../backup/state.ts';
import type { StateKey } from '../../backup/state-key.ts';
import type { Task } from '../../backup/task.ts';
import { pollUntil } from '../../base/wait.ts';
import type { JobOptions } from './arguments.ts';

const POLL_MS = 300;
/** Covers a failover, and the reassignment of a dead member's job. */
const STUCK_MS = 3 * SILENCE_MS;
const SETUP_MS = 60_000;

function required(state: State | null): State {
  if (state !== null) return state;
  throw new Error(
    'backups are not set up in this cluster: it needs a running primary with a tenure.backup section',
  );
}

/** A primary writes the key only after it has inspected the repository, some seconds after its first start. */
export async function awaitSetup({ clock, progress }: Task, key: StateKey): Promise<void> {
  const isSetUp = async (): Promise<boolean> => {
    if ((await key.read()) !== null) return true;
    progress('waiting for the primary to set up backups');
    return false;
  };
  await pollUntil(clock, { everyMs: POLL_MS, limitMs: SETUP_MS }, isSetUp);
}

/** Returns the line that reports the success. @param other the other repository's key, whose job may come first */
export async function requestJob(
  task: Task,
  key: StateKey,
  { type: kind, backup: label, wait, newStanza }: JobOptions,
  other: StateKey,
): Promise<string> {
  const id = randomUUID();
  for (;;) {
    const at = task.clock.wall().getTime();
    const { job } = required(
      await key.update((state) => submit(state, { id, kind, label, at, newStanza })),
    );
    if (job === null || job.id === id) break;
    if (!wait) throw new Error(`another job is running: ${KIND_NAMES[job.kind]}`);
    await follow(task, [key, other], job.id, 'waiting for the running ');
  }
  if (!wait) return `The ${KIND_NAMES[kind]} is submitted`;
  const result = (await follow(task, [key, other], id, '')).results[resultKey(kind, label)];
  if (result?.id !== id)
    throw new Error(`the result of the ${KIND_NAMES[kind]} is no longer in etcd`);
  for (const text of result.warnings ?? []) (task.warn ?? task.progress)(text);
  if (!result.ok) throw new Error(`the ${KIND_NAMES[kind]} failed: ${result.text}`);
  return result.text;
}

async function follow(
  { clock, progress }: Task,
  [key, other]: readonly [StateKey, StateKey],
  id: string,
  prefix: string,
): Promise<State> {
  let lastText = '';
  const stateAfterJob = async (onProgress: () => void): Promise<State | null> => {
    // An etcd election must not end the command.
    const read = await key.read().catch(() => undefined);
    if (read === undefined) return null;
    const state = required(read);
    if (state.job?.id !== id) return state;
    const ahead = state.job.attempt ? null : (await other.read().catch(() => null))?.job;
    const [lead, job] = ahead?.attempt
      ? ["waiting for the other repository's ", ahead]
      : [prefix, state.job];
    progress(lead + describe(job), job.attempt?.percent ?? undefined);
    const text = JSON.stringify(job);
    if (text !== lastText) onProgress();
    lastText = text;
    return null;
  };
  const times = { everyMs: POLL_MS, limitMs: STUCK_MS, waitFirst: true };
  const ended = await pollUntil(clock, times, stateAfterJob);
  if (ended !== null) return ended;
  throw new Error(
    `no member has worked on the job for ${STUCK_MS / 1000} s; it stays submitted, and needs etcd and a running primary with tenure.backup`,
  );
}

function describe({ kind, attempt, failures }: Job): string {
  const failed = failures.at(-1);
  if (failed !== undefined && !attempt?.beat)
    return `${KIND_NAMES[kind]} on ${failed.member} failed: ${failed.error}`;
  return (
    KIND_NAMES[kind] +
    (attempt ? ` on ${attempt.member}: ${attempt.phase}` : ': waiting for the leader')
  );
}

/** Of two jobs, it ends the one that runs. */
export async function cancelJob(
  { clock }: Pick<Task, 'clock'>,
  first: StateKey,
  second?: StateKey,
): Promise<string> {
  const [own, other] = [required(await first.read()).job, (await second?.read())?.job];
  const [key, job] = second && other && (other.attempt || !own) ? [second, other] : [first, own];
  if (job === null) return 'No backup or verification is running';
  await key.update((state) =>
    state.job?.id === job.id ? endJob(state, clock.wall().getTime(), false, CANCELLED) : state,
  );
  return `The ${KIND_NAMES[job.kind]} is cancelled`;
}
