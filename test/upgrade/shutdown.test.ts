import { expect, it, vi } from 'vitest';
import type { Context } from '../../src/upgrade/context.ts';
import { verifyShutdown } from '../../src/upgrade/conversion.ts';
import type { ClusterInventory } from '../../src/upgrade/inventory.ts';
import { SWITCHED } from '../ctl/maintenance/upgrade/records.ts';

vi.mock('../../src/postgres/parts.ts', () => ({
  ctlTimeout: () => 0,
  readControl: async () => ({ state: 'shut down', timeline: 2, checkpointLsn: 100 }),
}));

const at = (position: number | null, timeline = 2) => ({
  known: true,
  value: { position, timeline },
});

function verify(answer: object, members = [{ name: 'db2' }]) {
  let now = 0;
  const clock = {
    now: () => now,
    wait: async (ms: number) => {
      now += ms;
    },
  };
  const context = {
    parts: { clock, places: { wal: 'pg_wal' } },
    store: { read: async () => ({ members }) },
    askPeer: async () => ({ answer: typeof answer === 'function' ? answer(now) : answer }),
  } as unknown as Context;
  const upgrade = { ...SWITCHED, keeper: 'db2', modRevision: 1 };
  return verifyShutdown(context, upgrade, {} as ClusterInventory);
}

it('accepts a keeper that is past the shutdown checkpoint', async () => {
  expect(await verify(at(101))).toMatchObject({ timeline: 2 });
});

it('refuses a keeper that is behind', async () => {
  await expect(verify(at(100))).rejects.toThrow(
    /db2 has not received the shutdown checkpoint.*member remove db2.*gives up the rollback/,
  );
});

it('waits for a keeper that advances, but not for one that only answers now and then', async () => {
  expect(await verify((ms: number) => at(ms / 1000))).toMatchObject({ timeline: 2 });
  const stuck = (ms: number) => at(ms > 100_000 ? 101 : ms % 100 === 0 ? 50 : null);
  await expect(verify(stuck)).rejects.toThrow('lose commits');
});

it.each([
  ['does not answer', { known: false }, undefined],
  ['does not know its position', at(null), undefined],
  ['is on another timeline', at(101, 1), undefined],
  ['has no member key', at(101), []],
])('refuses a keeper that %s, without calling it behind', async (_, answer, members) => {
  await expect(verify(answer, members)).rejects.toThrow(
    'db2 did not report a WAL position on timeline 2',
  );
});
