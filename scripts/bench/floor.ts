/**
 * What PostgreSQL alone takes on this machine at this moment: no daemon can be faster, and the same
 * machine may be half as fast an hour later.
 */
import { connect, Lab, PostgresServer, pause, processesIn } from '../../test/support/lab/index.ts';
import { type Summary, summary } from './statistics.ts';

/** Seconds. */
export interface Floor {
  /** From kill -9 of the postmaster until the next one takes a query. */
  readonly crash: Summary | undefined;
  /** From a fast stop of the primary until its standby, promoted as soon as it has ended, takes a write. */
  readonly handOver: Summary | undefined;
}

const LONGEST_MS = 30_000;

export async function measureFloor(rounds: number): Promise<Floor> {
  const crashes: number[] = [];
  const handOvers: number[] = [];
  for (let round = 0; round < rounds; round += 1) {
    const lab = Lab.open();
    try {
      const parameters = { recovery_init_sync_method: 'syncfs' };
      const primary = await PostgresServer.start(lab, { name: 'primary', parameters });
      const standby = await primary.standby('standby', { parameters });
      await primary.query('CREATE TABLE floor AS SELECT 1 AS one');
      crashes.push(await seconds(async () => await crash(primary)));
      await standby.caughtUpWith(primary);
      handOvers.push(await seconds(async () => await handOver(primary, standby)));
    } finally {
      await lab.close();
    }
  }
  return { crash: summary(crashes), handOver: summary(handOvers) };
}

async function seconds(work: () => Promise<void>): Promise<number> {
  const from = performance.now();
  await work();
  return (performance.now() - from) / 1000;
}

async function crash(server: PostgresServer): Promise<void> {
  server.process?.signal('SIGKILL');
  // It would refuse to start beside backends that have not noticed yet.
  await soon('its processes to end', async () => processesIn(server.dataDir).length === 0);
  await soon(`a query after a crash (the server's log: ${server.log})`, async () => {
    // It refuses to start, too, while the postmaster that was killed has not been reaped.
    if (!server.process?.isAlive()) await server.begin();
    return (await server.query('SELECT 1')).length === 1;
  });
}

async function handOver(primary: PostgresServer, standby: PostgresServer): Promise<void> {
  // A login would be part of what is measured.
  const client = await connect({ port: standby.port });
  try {
    await primary.stop('fast');
    await client.query('SELECT pg_promote(false)');
    await soon('a write', async () => {
      await client.query('INSERT INTO floor VALUES (2)');
      return true;
    });
  } finally {
    void client.end().catch(() => undefined);
  }
}

/** As often as the bench's writer tries: each login costs a server that starts some time. */
async function soon(what: string, holds: () => Promise<boolean>): Promise<void> {
  const end = performance.now() + LONGEST_MS;
  let cause: unknown;
  const failed = (error: unknown): false => {
    cause = error;
    return false;
  };
  while (!(await holds().catch(failed))) {
    if (performance.now() > end) throw new Error(`waited ${LONGEST_MS} ms for ${what}`, { cause });
    await pause(10);
  }
}
