/** A promotion of the simulated PostgreSQL, in the order of src/postgres/process/promote.ts. */
import type { Clock } from '../../../src/base/clock.ts';
import { type Postgres, PostgresError } from '../../../src/postgres/postgres.ts';
import type { Random } from '../random.ts';
import type { Machine, World } from '../world.ts';
import { processOf } from './facts.ts';
import type { SimLooker } from './probe.ts';
import { writeStubs } from './stubs.ts';

/** From look to look, ms. */
const LOOK_MS = 20;
/** Queries may block replay for this long before they are terminated. */
const CONFLICT_MS = 1000;

interface Promoting {
  readonly world: World;
  readonly machine: Machine;
  readonly clock: Clock;
  readonly chance: Random;
  readonly looker: SimLooker;
}

export async function promote(
  { world, machine, clock, chance, looker }: Promoting,
  ...[claim, timeoutMs, permission, onWritable, options]: Parameters<Postgres['promote']>
): Promise<number> {
  const { server, disk } = machine;
  let deadline = clock.now() + timeoutMs;
  await clock.wait(chance.between(1, 5));
  await looker.answers('promote');
  if (server.state === 'standby') {
    server.replay.change({ paused: false });
    await looker.written();
    if (claim !== null) writeStubs(disk, claim);
    await permission(processOf(server));
    world.trap('permitted', machine);
    await clock.wait(chance.between(1, 5));
    let taken = false;
    server.whenItHears(() => {
      server.replication.advance();
      taken = claim !== null && disk.histories.has(claim);
      // "recovery aborted because of insufficient parameter settings"
      if (!taken && server.replay.conditions.needsSetting) server.kill();
      if (!taken && server.failingStep === 'exit') server.kill();
      if (!taken && server.failingStep !== 'hang') server.promote();
    });
    // What was asked lies in the socket: it is done when the server goes on, whoever has given up.
    await looker.answers('promote');
    if (taken)
      throw new PostgresError(`not promoted: timeline ${claim} is another member's by now`);
  }
  const helpAt = clock.now() + CONFLICT_MS;
  while (server.state !== 'primary') {
    const { replay } = server;
    if (replay.blocked && clock.now() >= helpAt) replay.change({ conflict: false });
    // The time limit applies only while replay makes no progress.
    if (server.state === 'promoting' && !replay.waitsForWal) {
      deadline = clock.now() + timeoutMs;
      options?.onProgress?.();
    }
    if (!server.alive) throw new PostgresError('PostgreSQL ended while it was promoted');
    if (clock.now() >= deadline) throw new PostgresError('not promoted in time');
    await clock.wait(LOOK_MS);
  }
  onWritable?.(disk.wal.timeline);
  await clock.wait(chance.between(1, 20));
  return disk.wal.timeline;
}
