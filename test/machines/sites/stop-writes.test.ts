import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { Machine } from '../../../src/machines/settings.ts';
import { mayAcceptWrites } from '../../../src/machines/sites/stop-writes.ts';

it('counts a server that refuses logins as a primary, unless it is a standby or stopped', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'stop-writes-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const machine = { address: '127.0.0.1', ports: { postgres: port } } as Machine;

  expect(await mayAcceptWrites(machine, dataDir)).toBe(true);
  writeFileSync(join(dataDir, 'standby.signal'), '');
  expect(await mayAcceptWrites(machine, dataDir)).toBe(false);
  rmSync(join(dataDir, 'standby.signal'));
  await once(server.close(), 'close');
  expect(await mayAcceptWrites(machine, dataDir)).toBe(false);
});
