/** A large server's checkpoint outlasts the timeout for setting synchronous names. */

import { expect, it, vi } from 'vitest';
import { within } from '../../../src/base/clock.ts';
import type { Parts } from '../../../src/postgres/parts.ts';
import { SynchronousNames } from '../../../src/postgres/replication/standby-names.ts';
import { setSynchronousNames } from '../../../src/postgres/replication/synchronous.ts';
import { ManualClock } from '../../store/manual-clock.ts';

const clock = new ManualClock();
/** The times of the checkpoint requests, and the names in force. */
const server = vi.hoisted(() => ({ checkpoints: [] as number[], names: '' }));
vi.mock('../../../src/postgres/sql/local-session.ts', () => ({
  ownSession: () => {
    const query = async (text: string, ms: number): Promise<object[]> => {
      if (text === 'CHECKPOINT') {
        server.checkpoints.push(clock.now());
        await within(clock, ms, text, clock.wait(25 * 60_000));
      }
      return [{ names: server.names, flushed: '0/1000' }];
    };
    return { query, [Symbol.dispose]: () => undefined };
  },
}));

it('names are in force after one checkpoint, however often the caller timed out', async () => {
  const configuration = {
    settings: { parameters: {} },
    standbyNames: new SynchronousNames(),
    queue: {
      take: async (_what: string, _ms: number, work: () => Promise<unknown>) => await work(),
    },
    current: async () => ({ role: 'primary' }),
    replacePlaceholder: async () => false,
    writeNow: async () => {
      const changed = server.names === '';
      server.names = '"n2"';
      return changed;
    },
    syncConf: async () => undefined,
  };
  const postmaster = { current: () => ({ pid: 1, startTicks: -1 }) };
  const parts = { clock, configuration, postmaster, log: () => undefined } as unknown as Parts;
  let tries = 0;
  let inForce = false;
  const goOn = async (): Promise<void> => {
    while (!inForce && tries < 1000) {
      tries += 1;
      inForce = await setSynchronousNames(parts, '"n2"', 5000).then(
        () => true,
        () => false,
      );
    }
  };
  const done = goOn();
  for (let ms = 0; ms < 30 * 60_000 && !inForce; ms += 1000) {
    for (let turn = 0; turn < 10; turn += 1) await new Promise((resolve) => setImmediate(resolve));
    clock.advance(1000);
  }
  expect(inForce).toBe(true);
  await done;
  expect(tries).toBeGreaterThan(100);
  expect(server.checkpoints).toHaveLength(1);
});
