/** The shipped HAProxy configuration, on a real HAProxy. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { listen, Scene } from '../../api/operating.ts';
import { primary } from '../../api/snapshots.ts';
import { DEPLOYED_CONFIG, HAProxy } from '../../support/lab/haproxy.ts';
import { Lab, waitFor } from '../../support/lab/index.ts';

vi.setConfig({ testTimeout: 60_000 });

const DEADLINE_MS = 20_000;
const ignore = (): void => undefined;
let lab: Lab;
beforeEach(() => {
  lab = Lab.open();
});
afterEach(() => lab.close());

async function portOf(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

async function proxyFor(restPort: number): Promise<HAProxy> {
  const postgresPort = await portOf(
    createServer((socket) => socket.on('error', ignore).pipe(socket)),
  );
  return HAProxy.start(lab, [{ name: 'n1', postgresPort, restPort }]);
}

it('a session survives a lost check, and is closed when the node is no longer primary', async () => {
  const checks = { answered: 0, toLose: 0, status: 200 };
  const rest = createHttpServer(({ url }, response) => {
    if (url !== '/primary') response.writeHead(503).end();
    else if (checks.toLose > 0) checks.toLose -= 1;
    else {
      checks.answered += 1;
      response.writeHead(checks.status).end();
    }
  });
  const proxy = await proxyFor(await portOf(rest));
  await waitFor('checks', DEADLINE_MS, () => checks.answered >= 3);
  const session = connect(proxy.ports.primary, '127.0.0.1').on('error', ignore).resume();
  session.write('hello');
  await once(session, 'data');
  Object.assign(checks, { answered: 0, toLose: 1 });
  await waitFor('more checks', DEADLINE_MS, () => checks.answered >= 3);
  expect(session.closed).toBe(false);
  checks.status = 503;
  await waitFor('the end of the session', DEADLINE_MS, () => session.closed);
});

it('checks of a crashed primary are held only once HAProxy has it down', async () => {
  const scene = new Scene();
  scene.snapshot = primary();
  const proxy = await proxyFor((await listen(scene)).port);
  await waitFor('a passed check', DEADLINE_MS, async () => {
    const stats = await fetch(`http://127.0.0.1:${proxy.ports.stats}/;csv`);
    return /^primary,n1,.*,UP,.*L7OK/m.test(await stats.text());
  });
  scene.snapshot = primary({ state: 'starting', postgres: null });
  await waitFor('a held check', DEADLINE_MS, () => scene.listeners > 0);
  expect(await proxy.up('primary')).toEqual([]);
});

it('the containers have the same checks', () => {
  const checks = (file: string): unknown =>
    readFileSync(file, 'utf8').match(/default-server .* shutdown-sessions|http-check .*/g);
  expect(checks(join(DEPLOYED_CONFIG, '../../containers/haproxy.cfg'))).toEqual(
    checks(DEPLOYED_CONFIG),
  );
});
