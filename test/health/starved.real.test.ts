/** What doctor and the log say of daemons that get too little processor time. Each member has its own address. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { Cluster, Lab, type Node } from '../support/lab/index.ts';
import { doctorOn } from './doctor-on.ts';

const SOON = { timeout: 120_000, interval: 500 };
vi.setConfig({ testTimeout: 240_000, hookTimeout: 240_000 });

let lab: Lab;
let primary: Node;
let standby: Node;
let unansweredPath: string | null = null;

async function publishThroughProxy(node: Node): Promise<void> {
  const proxy = createServer((incoming, outgoing) => {
    const { url: path, method, headers } = incoming;
    if (path === unansweredPath) return;
    const target = { host: node.address, port: node.restPort, path, method, headers, agent: false };
    const forwarded = request(target, (answer) =>
      answer.pipe(outgoing.writeHead(answer.statusCode ?? 502, answer.headers)),
    );
    incoming.pipe(forwarded).on('error', () => outgoing.destroy());
  });
  const port = await lab.port();
  await once(proxy.listen(port, node.address), 'listening');
  lab.onClose(async () => proxy.close().closeAllConnections());
  node.configure({ restapi: { connect_address: `${node.address}:${port}` } });
}

beforeAll(async () => {
  lab = Lab.open();
  const cluster = await Cluster.create(lab, {
    nodes: 2,
    etcd: 3,
    haproxy: false,
    place: (name) => ({ address: `127.0.1.${name.slice(1)}`, enter: [] }),
    // The throttled standby must keep its lease.
    dcs: { ttl: 300, retry_timeout: 30, synchronous_mode: 'quorum' },
  });
  for (const node of cluster.nodes) await publishThroughProxy(node);
  await cluster.startDaemons();
  primary = await cluster.healthy(180_000);
  [standby] = cluster.others(primary.name) as [Node];
});
afterAll(() => lab.close());

it('promises nothing when the daemons serve their status, but no diagnostics in time', async () => {
  await expect
    .poll(async () => (await doctorOn(primary)).summary?.resilience, SOON)
    .toMatch(/^The cluster would survive/);
  unansweredPath = '/api/db/diagnostics';
  const { summary, findings } = await doctorOn(primary);
  expect.soft(summary?.resilience).toMatch(/is unknown: members answer too slowly/);
  expect(findings.map(({ id }) => id)).not.toContain('failover.no-daemon');
});

it('does not blame a sound disk for a read that the daemon had no time to finish', async () => {
  // Each stop outlasts the limit of a read, and sooner or later one begins during a read.
  let stop: NodeJS.Timeout | undefined;
  const throttle = setInterval(() => {
    standby.resume();
    stop = setTimeout(() => standby.pause(), 3);
  }, 1600);
  onTestFinished(() => {
    clearInterval(throttle);
    clearTimeout(stop);
    standby.resume();
  });
  const line = () =>
    /.* for \d+ s.*; waiting for it.*/.exec(readFileSync(standby.log, 'utf8'))?.[0];
  await expect.poll(line, { ...SOON, timeout: 220_000 }).toBeDefined();
  expect(line()).toContain('the machine is overloaded or its disk is slow');
});
