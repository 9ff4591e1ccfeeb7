import { createServer, type Socket } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { RealClock } from '../../src/base/clock.ts';
import { withPoolers } from '../../src/ha/act/poolers.ts';
import type { Context } from '../../src/poolers/context.ts';
import { Poolers } from '../../src/poolers/poolers.ts';
import { reservePort } from '../support/lab/ports.ts';

it('releases the poolers when the job fails', async () => {
  const released = vi.fn();
  const job = withPoolers(
    { pause: async (over) => void over.then(released) },
    async (_progress, _signal, poolers) => {
      await poolers?.pause();
      expect(released).not.toHaveBeenCalled();
      throw new Error('the stop failed');
    },
  );
  await expect(job(vi.fn(), new AbortController().signal)).rejects.toThrow('the stop failed');
  expect(released).toHaveBeenCalled();
});

it('does not keep a fenced job waiting for a silent pooler', async () => {
  const { port, release } = await reservePort();
  const accepted = Promise.withResolvers<Socket>();
  const server = createServer(accepted.resolve).listen(port, '127.0.0.1');
  onTestFinished(() => void server.close(release));
  const urls = [
    {
      host: '127.0.0.1',
      port,
      user: { username: 'u', sslmode: 'disable' },
      passwordFile: null,
      databases: [],
    },
  ];
  const log = vi.fn();
  const context = { clock: new RealClock(), log, settings: () => ({ urls }) } as unknown as Context;
  const poolers = new Poolers(
    context,
    { range: vi.fn(), transact: vi.fn(), watch: () => ({ stop: vi.fn() }) },
    '/',
  );
  const fence = new AbortController();
  const pausing = poolers.pause(Promise.resolve(), fence.signal);
  const socket = await accepted.promise;
  fence.abort();
  await pausing;
  expect(log).not.toHaveBeenCalled();
  socket.destroy();
  await poolers.close();
  expect(log.mock.lastCall?.[1]).toContain('continuing without pausing');
});
