/** The fields of the JSON log, through the life of one cluster. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { LogEvent } from '../../../src/base/log/events.ts';
import type { Fields } from '../../../src/base/log/log.ts';
import { Cluster, guarantee, Lab, type Node } from '../../support/lab/index.ts';
import { pair } from './watching.ts';

const DEADLINE_MS = 45_000;
const SCOPE = 'orders';
const lsn = expect.stringMatching(/^[0-9A-F]+\/[0-9A-F]+$/);
const duration_ms = expect.any(Number);
let lab: Lab;
let cluster: Cluster;

beforeAll(async () => {
  lab = Lab.open();
  const config = { ctl: { authentication: { username: 'admin', password: SCOPE } } };
  const dcs = { ttl: 10, retry_timeout: 4 };
  cluster = await Cluster.create(lab, { nodes: 2, haproxy: false, scope: SCOPE, config, dcs });
  for (const node of cluster.nodes)
    node.configure({ log: { type: 'json', dir: node.folder, static_fields: { site: 'east' } } });
  await cluster.startDaemons();
}, 120_000);
afterAll(() => lab.close());

function linesOf(node: Node): Fields[] {
  const lines = readFileSync(join(node.folder, 'patroni.log'), 'utf8').split('\n');
  return lines.slice(0, -1).map((line) => JSON.parse(line) as Fields);
}

async function expectEvent(node: Node, event: LogEvent, fields: Fields = {}): Promise<void> {
  await expect
    .poll(() => linesOf(node).filter((line) => line.event === event), { timeout: DEADLINE_MS })
    .toContainEqual(expect.objectContaining(fields));
}

it('logs start, reload, switchover, crash, failover, fencing and stop as events', async () => {
  const { primary: first, replica: second } = await pair(cluster);
  // The scope is also a password here, which a mask would reveal.
  await expectEvent(first, 'daemon.started', { message: expect.stringContaining(SCOPE) });
  await expectEvent(second, 'decision.changed', { rule: 'join.clone', job: 'clone' });
  await expectEvent(second, 'job.finished', { job: 'clone', duration_ms });
  await expectEvent(second, 'decision.changed', {
    rule: 'follow.steady',
    leader: first.name,
    timeline: 1,
    lsn,
  });

  await first.rest('/reload', { method: 'POST' });
  await expectEvent(first, 'reload.started');

  const body = { leader: first.name, candidate: second.name };
  await first.rest('/switchover', { method: 'POST', body, deadlineMs: DEADLINE_MS });
  await guarantee('no recovery', async () => {
    await expectEvent(first, 'switchover.finished', { job: 'handover', duration_ms });
    await expectEvent(second, 'promotion.finished', {
      leader: second.name,
      timeline: 2,
      lsn,
      duration_ms,
    });
  });

  await cluster.healthy();
  first.killPostmaster();
  await guarantee('no recovery', () =>
    expectEvent(first, 'postgres.crashed', { level: 'WARNING' }),
  );

  await cluster.healthy();
  await second.killEverything();
  await guarantee('no recovery', async () => {
    await expectEvent(first, 'failover.started', {
      leader: first.name,
      previous_leader: second.name,
      timeline: 3,
      lsn,
    });
    await expectEvent(first, 'promotion.finished', { timeline: 3 });
  });

  for (const member of cluster.etcd.members) await member.kill();
  await guarantee('two writers', async () => {
    await expectEvent(first, 'lease.renewal_failed');
    await expectEvent(first, 'fence.stopping', { level: 'ERROR', timeline: 3, lsn });
  });
  await first.stop(DEADLINE_MS);
  await expectEvent(first, 'daemon.stopped');

  const text = expect.any(String);
  for (const node of cluster.nodes)
    for (const line of linesOf(node))
      expect(line).toMatchObject({
        member: node.name,
        site: 'east',
        time: text,
        level: text,
        message: text,
      });
}, 240_000);
