import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSecureContext, TLSSocket } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import type { Clock } from '../../../src/base/clock.ts';
import { layoutOf } from '../../../src/machines/layout.ts';
import type { Machine } from '../../../src/machines/settings.ts';
import { PresentedCertificate } from '../../../src/machines/tls/presented.ts';
import { Authority } from '../../support/lab/index.ts';

it('repeats the reload until the server presents the certificate, and reports a server that does not', async () => {
  const layout = layoutOf(mkdtempSync(join(tmpdir(), 'presented-')));
  onTestFinished(() => rmSync(layout.root, { recursive: true }));
  mkdirSync(layout.tls, { recursive: true });
  const ca = new Authority(layout.root);
  const [former = '', renewed = ''] = ['former', 'renewed'].map((name) =>
    Object.values(ca.issue(name))
      .map((file) => readFileSync(file, 'utf8'))
      .join(''),
  );
  let loaded = former;
  const server = createServer((socket) =>
    socket
      .on('error', () => undefined)
      .once('data', () => {
        socket.write('S');
        const secureContext = createSecureContext({ cert: loaded, key: loaded });
        new TLSSocket(socket, { isServer: true, secureContext })
          .on('error', () => undefined)
          .resume();
      }),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  writeFileSync(layout.serverCert, renewed);
  writeFileSync(layout.pgbouncer, `client_tls_cert_file = ${layout.serverCert}\n`);
  // main.yml does not name server.pem, so only PgBouncer has to follow.
  const machine = { layout, address: '127.0.0.1', ports: { postgres: port, pgbouncer: port } };
  let [now, reloads] = [0, 0];
  const clock = { now: () => now } as Clock;
  const presented = new PresentedCertificate(clock, machine as Machine, () => reloads++);
  const checkAt = (ms: number): Promise<void> => {
    now = ms;
    return presented.check();
  };

  for (const ms of [0, 1000, 2000, 3000, 6000]) await checkAt(ms);
  expect(presented.status?.servers).toEqual({ PostgreSQL: 'own-file', PgBouncer: 'former' });
  expect(reloads).toBe(2);
  await expect(checkAt(14_000)).rejects.toThrow('a reload has no effect on PgBouncer');
  loaded = renewed;
  await checkAt(60_000);
  expect([presented.status?.servers.PgBouncer, presented.isWaiting, reloads]).toEqual([
    'current',
    false,
    3,
  ]);
});
