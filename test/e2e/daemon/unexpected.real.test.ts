/** A start that fails for a reason nobody has thought of: the process must not stay without a loop. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, test } from 'vitest';
import { reservePort } from '../../support/lab/ports.ts';

const FAULT = `import { Server } from 'node:net';
Server.prototype.address = () => { throw new TypeError('nobody knows why'); };`;

test('the daemon ends, as a failure', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'tenure-unexpected.'));
  const ports = await Promise.all([reservePort(), reservePort()]);
  const [rest, server] = ports.map(({ port }) => `127.0.0.1:${port}`);
  const file = join(folder, 'n1.yml');
  const user = { username: 'postgres', password: 'secret' };
  const config = {
    scope: 'demo',
    name: 'n1',
    etcd3: { hosts: ['127.0.0.1:1'] },
    restapi: { listen: rest },
    postgresql: {
      listen: server,
      data_dir: join(folder, 'data'),
      authentication: { superuser: user, replication: { ...user, username: 'replicator' } },
    },
  };
  writeFileSync(file, JSON.stringify(config));
  const fault = `data:text/javascript,${encodeURIComponent(FAULT)}`;
  const agent = resolve(import.meta.dirname, '../../../src/agent.ts');
  const daemon = spawn(process.execPath, ['--import', fault, agent, file], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  try {
    let said = '';
    daemon.stderr.on('data', (chunk: Buffer) => {
      said += chunk.toString();
    });
    expect(await once(daemon, 'exit')).toEqual([1, null]);
    expect(said).toContain('please report it as a bug: TypeError: nobody knows why');
  } finally {
    daemon.kill('SIGKILL');
    for (const port of ports) port.release();
    rmSync(folder, { recursive: true });
  }
});
