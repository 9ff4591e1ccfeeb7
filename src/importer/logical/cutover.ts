/** Moves the writes from the source to the target. No replicated table is read during the outage. */
import type { Connection } from '../connection.ts';
import type { CopyPlan } from '../copy-plan.ts';
import type { Job } from '../job.ts';
import { beginSnapshot, type Table, TEXT_FORMATS } from '../tables.ts';
import type { Target } from '../target.ts';
import type { Replication } from './replication.ts';
import type { Reverse } from './reverse.ts';
import { allowConnections, closeDatabase, connectBeside } from './source-access.ts';
import { requireUnchanged, type UnreplicatedState } from './unreplicated.ts';

interface Cutover {
  readonly source: Connection;
  /** Connected to the target database. */
  readonly copy: Connection;
  readonly target: Target;
  readonly replication: Replication;
  readonly reverse: Reverse | null;
  readonly plan: CopyPlan;
  readonly tables: readonly Table[];
  readonly excluded: readonly string[];
  readonly baseline: UnreplicatedState;
  readonly connectionLimit: number;
  readonly timeoutMs: number;
}

/** The steps of an outage, by their description. */
export type Phases = Readonly<Record<string, () => Promise<unknown>>>;

/** The subscriber is close enough when one round of catching up takes less than this. */
const CAUGHT_UP_MS = 3000;
const CHECK_MS = 250;

/**
 * Leaves both connections in snapshots taken while neither database had a writer, so that the rows
 * can be compared after the clients have resumed.
 */
export async function cutOver(job: Job, cutover: Cutover): Promise<void> {
  const { source, copy, target, replication, reverse, plan, tables, baseline } = cutover;
  await catchUp(job, replication, target);
  await reverse?.subscribe(copy, tables);
  await plan.remind?.();
  await approval(job, replication);
  await job.step('Preparing the cut-over', async () => {
    await requireUnchanged(source, baseline);
    await plan.updateGlobals?.();
    await plan.refreshViews(copy);
    await reverse?.catchUp();
  });
  const beside = await connectBeside(job, source.endpoint);
  await catchUp(job, replication, target);

  const reopen = allowConnections(source.endpoint.database, true);
  const phases: Phases = {
    'disconnecting the clients of the source': () => closeDatabase(job, source, beside),
    'checking the schema and large objects': () => requireUnchanged(source, baseline),
    'copying changed roles and settings': async () => plan.updateGlobals?.(),
    'applying the last changes': () => replication.catchUp(),
    'copying unreplicated tables': async () => {
      await source.query(`BEGIN; ${TEXT_FORMATS}`);
      await plan.recopy(
        copy,
        tables.filter(({ publishable }) => !publishable),
      );
      await source.query('COMMIT');
    },
    'copying sequences': () => plan.copySequences(copy),
    'removing the subscription': () => replication.unsubscribe(),
    'publishing the changes for the source': async () => reverse?.publish(copy),
    'enabling triggers': () => target.resumeTriggers(copy),
    'making the source read-only': async () => reverse?.restrictSource(copy, cutover.excluded),
    'waiting for the replicas': () => target.replicated(),
    'taking snapshots': () =>
      Promise.all([beginSnapshot(source, tables), beginSnapshot(copy, tables)]),
    'admitting the reverse subscription': async () => reverse && beside.query(reopen),
    'opening the target': () => target.finish(cutover.connectionLimit),
    // A new leader that still had the marker would let --cleanup drop a database in use.
    'waiting for the replicas to open too': () => target.replicated(),
  };
  const started = job.clock.now();
  await runPhases(job, 'Cutting over', phases, cutover.timeoutMs);
  job.say(
    `Cut-over complete in ${job.secondsSince(started)}. Point the clients at the cluster now.`,
  );
  if (reverse === null) job.say(`The source stays closed. To reopen it: ${reopen}`);
}

export function runPhases(
  job: Job,
  title: string,
  phases: Phases,
  timeoutMs: number,
): Promise<void> {
  let phase = '';
  const work = async (): Promise<void> => {
    for (const [name, run] of Object.entries(phases)) {
      phase = name;
      await run();
    }
  };
  const late = (): string =>
    `the cut-over exceeded --cutover-timeout (${timeoutMs / 1000} s) while ${phase}`;
  return job.step(
    title,
    () => job.within(timeoutMs, late, work),
    () => phase,
  );
}

export function catchUp(job: Job, replication: Replication, target: Target): Promise<void> {
  let applied = false;
  const quickRound = async (): Promise<boolean> => {
    const started = job.clock.now();
    applied = false;
    await replication.catchUp();
    applied = true;
    await target.replicated();
    return job.clock.now() - started < CAUGHT_UP_MS;
  };
  return job.step(
    'Catching up',
    () => job.until(quickRound),
    () => (applied ? 'waiting for the replicas' : `${replication.lag} of WAL behind`),
  );
}

/** Keeps checking while the operator decides: a broken subscription makes the source retain WAL. */
async function approval(job: Job, replication: Replication): Promise<void> {
  let answered = false;
  await Promise.all([
    job.operator.approved('cutover', 'close the source database').finally(() => {
      answered = true;
    }),
    job.until(async () => answered || ((await replication.check()) && answered), CHECK_MS),
  ]);
}
