/** Moves the writes from the source to the target. No replicated table is read during the outage. */
import type { Connection } from '../connection.ts';
import type { CopyPlan } from '../copy-plan.ts';
import type { Job } from '../job.ts';
import { beginSnapshot, type Table, TEXT_FORMATS } from '../tables.ts';
import type { Target } from '../target.ts';
import type { Replication } from './replication.ts';
import { allowConnections, closeSource, connectBeside } from './source-access.ts';
import { requireUnchanged, type UnreplicatedState } from './unreplicated.ts';

interface Cutover {
  readonly source: Connection;
  /** Connected to the target database. */
  readonly copy: Connection;
  readonly target: Target;
  readonly replication: Replication;
  readonly plan: CopyPlan;
  readonly tables: readonly Table[];
  readonly baseline: UnreplicatedState;
  readonly connectionLimit: number;
  readonly timeoutMs: number;
}

/** The target is close enough when one round of catching up takes less than this. */
const CAUGHT_UP_MS = 3000;
const CHECK_MS = 250;

/**
 * Leaves both connections in snapshots taken while neither database had a writer, so that the rows
 * can be compared after the clients have resumed.
 */
export async function cutOver(job: Job, cutover: Cutover): Promise<void> {
  const { source, copy, target, replication, plan, tables, baseline, timeoutMs } = cutover;
  await catchUp(job, cutover);
  await plan.remind?.();
  await approval(job, replication);
  await job.step('Preparing the cut-over', async () => {
    await requireUnchanged(source, baseline);
    await plan.refreshViews(copy);
  });
  const beside = await connectBeside(job, source.endpoint);
  await catchUp(job, cutover);

  const phases: Readonly<Record<string, () => Promise<unknown>>> = {
    'disconnecting the clients of the source': () => closeSource(job, source, beside),
    'checking the schema and large objects': () => requireUnchanged(source, baseline),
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
    'enabling triggers': () => target.resumeTriggers(copy),
    'waiting for the replicas': () => target.replicated(),
    'taking snapshots': () =>
      Promise.all([beginSnapshot(source, tables), beginSnapshot(copy, tables)]),
    'opening the target': () => target.finish(cutover.connectionLimit),
    // A new leader that still had the marker would let --cleanup drop a database in use.
    'waiting for the replicas to open too': () => target.replicated(),
  };
  const started = job.clock.now();
  let phase = '';
  const work = async (): Promise<void> => {
    for (const [name, run] of Object.entries(phases)) {
      phase = name;
      await run();
    }
  };
  const late = (): string =>
    `the cut-over exceeded --cutover-timeout (${timeoutMs / 1000} s) while ${phase}`;
  await job.step(
    'Cutting over',
    () => job.within(timeoutMs, late, work),
    () => phase,
  );
  job.say(
    `Cut-over complete in ${job.secondsSince(started)}. Point the clients at the cluster now.`,
  );
  job.say(
    `The source stays closed. To reopen it: ${allowConnections(source.endpoint.database, true)}`,
  );
}

function catchUp(job: Job, { replication, target }: Cutover): Promise<void> {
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
    job.operator.cutoverApproved().finally(() => {
      answered = true;
    }),
    job.until(async () => answered || ((await replication.check()) && answered), CHECK_MS),
  ]);
}
