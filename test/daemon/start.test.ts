/** The daemon must exit if its start fails unexpectedly, for example for lack of memory. */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { loadConfig } from '../../src/config/index.ts';
import { Daemon } from '../../src/daemon/daemon.ts';
import { LocalPostgres } from '../../src/postgres/local.ts';
import { folder, MINIMAL } from '../config/files.ts';

async function freePort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve);
  });
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return port;
}

it('exits with a code that makes the service manager restart it', async () => {
  const text = MINIMAL.replace('8008', `${await freePort()}`).replace('/srv/n1', folder());
  const configuration = `${text}tenure: {guard: off, state_dir: ${join(folder(), 'state')}}\n`;
  const { config } = loadConfig(undefined, { PATRONI_CONFIGURATION: configuration });
  vi.spyOn(LocalPostgres.prototype, 'missingTools').mockResolvedValue([]);
  const look = vi.spyOn(LocalPostgres.prototype, 'observe').mockRejectedValue(new Error('ENOMEM'));
  const exit = await new Daemon(config, () => undefined).run();
  expect(look).toHaveBeenCalled();
  expect(exit).toMatchObject({ code: 1, message: expect.stringContaining('ENOMEM') });
  vi.restoreAllMocks();
});
