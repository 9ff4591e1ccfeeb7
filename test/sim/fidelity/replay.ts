/** What the simulated PostgreSQL and the real one must have in common while replay is paused or delayed. */
import { expect, onTestFinished, test } from 'vitest';
import type { SqlFacts } from '../../../src/core/model/model.ts';
import type { Rig, Subject } from './scenarios.ts';

const TIMEOUT_MS = 20_000;
const quiet = (): void => undefined;
const never = new AbortController().signal;

async function facts({ postgres }: Subject): Promise<SqlFacts> {
  for (;;) {
    // On a busy machine a probe can time out.
    const { sql, postmaster } = await postgres.observe({ searchWalEnd: false });
    if (sql.known) return sql.value;
    if (postmaster.kind === 'none') throw new Error(sql.why);
  }
}

async function streams(node: Subject): Promise<boolean> {
  return (await facts(node)).walReceiver?.status === 'streaming';
}

export function describeReplay(name: string, build: () => Rig): void {
  test(`${name} paused standby receives and sends WAL, but starts no walreceiver`, async () => {
    const rig = build();
    onTestFinished(() => rig.close());
    const [primary, paused, behind] = [
      await rig.node('a'),
      await rig.node('b'),
      await rig.node('c'),
    ];
    await primary.postgres.bootstrap(quiet, never);
    for (const node of [paused, behind]) {
      await node.postgres.clone(primary.upstream, quiet, never);
      await node.postgres.start('standby', primary.upstream, TIMEOUT_MS, quiet, never);
      await rig.until(`${node.name} streams`, () => streams(node));
    }
    await behind.postgres.disconnect?.();
    await paused.pauseReplay();
    await primary.write(1);
    const written = (await facts(primary)).currentLsn ?? Number.NaN;
    await rig.until(
      'b has the WAL',
      async () => ((await facts(paused)).receiveLsn ?? 0) >= written,
    );
    await paused.postgres.disconnect?.();
    await paused.postgres.follow(primary.upstream);

    await behind.postgres.follow(paused.upstream);
    await rig.until('c has the row', async () => (await behind.rows()).length === 1);
    const { replayLsn, ...rest } = await facts(paused);
    expect(replayLsn).toBeLessThan(written);
    expect(rest).toMatchObject({ replayPaused: true, walReceiver: null });

    await paused.postgres.resumeReplay?.();
    await rig.until('b streams again', () => streams(paused));
  });

  test(`${name} delayed standby reports the timeline of its received WAL after it lost the primary`, async () => {
    const rig = build();
    onTestFinished(() => rig.close());
    const [former, primary, delayed] = [
      await rig.node('a'),
      await rig.node('b'),
      await rig.node('c'),
    ];
    const stop = { becomeStandby: true, timeoutMs: TIMEOUT_MS };
    await former.postgres.bootstrap(quiet, never);
    for (const node of [primary, delayed]) {
      await node.postgres.clone(former.upstream, quiet, never);
      await node.postgres.start('standby', former.upstream, TIMEOUT_MS, quiet, never);
      await rig.until(`${node.name} streams`, () => streams(node));
    }
    await former.postgres.stop('fast', stop);
    await primary.postgres.promote(2, TIMEOUT_MS, async () => undefined);
    await delayed.delayReplay();
    await delayed.postgres.follow(primary.upstream);
    await primary.write(1);
    const written = (await facts(primary)).currentLsn ?? Number.NaN;
    await rig.until(
      'c has the WAL',
      async () => ((await facts(delayed)).receiveLsn ?? 0) >= written,
    );
    await primary.postgres.stop('fast', stop);
    await rig.until(
      'c has no walreceiver',
      async () => (await facts(delayed)).walReceiver === null,
    );

    const { replayLsn, timeline } = await facts(delayed);
    expect(replayLsn).toBeLessThan(written);
    expect(timeline).toBe(2);
  });
}
