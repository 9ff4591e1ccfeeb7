/**
 * The write outage of a fault: the longest time between two acknowledged rows. It includes the detection, the
 * decision, PostgreSQL's own time, the route's check, and the writer's new connection with its first commit.
 */
import type pg from 'pg';
import type { Gap, Writer } from '../../test/support/lab/index.ts';
import { connect, SteadyWriter, waitFor } from '../../test/support/lab/index.ts';
import type { Outcome } from './rows.ts';

/** It exceeds `ttl`, so that a failover by lease expiry is still measured. */
export const RESUME_MS = 240_000;

export interface Fault<Answer> {
  /** Resolves once the writes have stopped, or once they have resumed. */
  inject(): Promise<unknown>;
  /** The rows to wait for after that, so that a stall soon after the first commit counts too. */
  readonly rowsAfter: number;
  /** Which of them count, if the former primary could still answer. Default: all. */
  counts?(answer: Answer): boolean;
}

/** Instants are in milliseconds of performance.now(). */
export interface Outage {
  readonly seconds: number;
  readonly gap: Gap;
  readonly faultAt: number;
  /** How long `inject` took. */
  readonly faultSeconds: number;
}

export async function timeOutage<Connection, Answer extends object>(
  writer: Writer<Connection, Answer>,
  { inject, rowsAfter, counts = () => true }: Fault<Answer>,
): Promise<Outage> {
  const faultAt = performance.now();
  await inject();
  const injectedAt = performance.now();
  await waitFor('writes to resume', RESUME_MS, (seen) => {
    const rows = writer.within(injectedAt).filter(counts).length;
    seen(`${rows} rows since the fault, last error: ${writer.lastError}`);
    return rows >= rowsAfter;
  });
  const gap = writer.longestGap(faultAt);
  return { seconds: gap.ms / 1000, gap, faultAt, faultSeconds: (injectedAt - faultAt) / 1000 };
}

/** Stops the writer. @returns the ids of the acknowledged rows that a server lacks */
export async function lostRows(
  writer: SteadyWriter,
  server: { connect(): Promise<pg.Client> },
): Promise<readonly number[]> {
  await writer.stop();
  const client = await server.connect();
  return writer.missing(client).finally(() => client.end());
}

let tables = 0;

/** Runs `work` beside a writer on a new table, and then counts the lost rows through the same port. */
export async function withWriter(
  options: Parameters<typeof SteadyWriter.start>[0],
  work: (writer: SteadyWriter) => Promise<Outcome['values']>,
): Promise<Outcome> {
  tables += 1;
  const writer = await SteadyWriter.start({ ...options, table: `steady_${tables}` });
  const values = await work(writer).finally(() => writer.stop());
  return { values, lost: (await lostRows(writer, { connect: () => connect(options) })).length };
}

export async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await work();
  return (performance.now() - began) / 1000;
}
