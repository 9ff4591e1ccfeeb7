/** `drain` and `undrain` on three nodes that share one machine with etcd. power-off.real.test.ts covers etcd. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { ClusterStatus } from '../../../../src/protocol/cluster-status.ts';
import { type Cluster, guarantee, Lab, type Node } from '../../../support/lab/index.ts';
import { Ctl, DEADLINE_MS, Load, rolesIn, startSite, tenurectl, until } from '../site.ts';

const DRAIN = ['drain', '--force', '--skip-etcd-check'];

let lab: Lab;
let cluster: Cluster;
let load: Load | undefined;

beforeAll(async () => {
  lab = Lab.open();
  const config = { restapi: { authentication: { username: 'admin', password: 'change-me-5' } } };
  cluster = await startSite(lab, { config });
});
afterEach(() => load?.stop());
afterAll(() => lab?.close());

const roles = () => rolesIn(cluster);

async function succeeds(...args: string[]): Promise<string> {
  const { code, output } = await tenurectl(lab, cluster.node('n1'), ...args);
  expect(code, output).toBe(0);
  return output;
}

const key = (name: string) => cluster.etcd.get(`/service/demo/tenure/${name}`);
const statusOf = async (node: Node) =>
  (await node.rest('/api/db/status', { deadlineMs: 20_000 })).json as ClusterStatus;
const senders = async (node: Node) =>
  (await node.query('SELECT application_name FROM pg_stat_replication ORDER BY 1')).map(
    (row) => row.application_name,
  );

/** What a drain of the leader always prints. Whether it waits after the last one depends on the machine's speed. */
const LEADER_STEPS = [/^Draining \w+ of reads/m, /^Switching over/m, /^Marking/m];

describe('a drain', { timeout: 600_000 }, () => {
  it('is refused if etcd would stop, and changes nothing in a dry run', async () => {
    const [primary] = await roles();
    expect(await tenurectl(lab, primary, 'drain', primary.name, '--force')).toEqual({
      code: 1,
      output: expect.stringContaining('etcd would lose its quorum, 1 of 1'),
    });
    expect(await succeeds(...DRAIN, primary.name, '--dry-run')).toContain('The leader role moves');
    expect([await key(`drained/${primary.name}`), await key('procedure')]).toEqual([
      undefined,
      undefined,
    ]);
  });

  it('is planned once a promotion has ended', async () => {
    const [primary, standby] = await roles();
    const released = join(lab.folder, 'released');
    const pre_promote = `sh -c 'until [ -e "${released}" ]; do sleep 0.1; done'`;
    await standby.stop(DEADLINE_MS);
    standby.configure({ postgresql: { pre_promote } });
    await standby.start();
    await roles();
    const args = ['switchover', '--force', '--candidate', standby.name];
    const switchover = await Ctl.start(lab, primary, args);
    await until('the new leader', async () => (await cluster.leader()) === standby.name);
    const drain = await Ctl.start(lab, primary, [...DRAIN, standby.name, '--dry-run']);
    await drain.prints(/^Waiting: /m).finally(() => writeFileSync(released, ''));
    expect(await drain.ended()).toEqual({
      code: 0,
      output: expect.stringContaining('The leader role moves'),
    });
    expect((await switchover.ended()).code).toBe(0);
  });

  it('continues after its command is killed at each step, and no statement fails', async () => {
    const [primary] = await roles();
    load = await Load.start(lab, cluster);
    let printed = '';
    for (const [index, step] of LEADER_STEPS.entries()) {
      // The last command may have got further before the signal reached it.
      if (step.test(printed)) continue;
      const on = cluster.nodes[index] as Node;
      printed += await (await Ctl.start(lab, on, [...DRAIN, primary.name])).killAt(step);
    }
    printed += await succeeds(...DRAIN, primary.name);
    expect(printed).toContain(`${primary.name}: continuing`);
    expect(await cluster.leader()).not.toBe(primary.name);
    expect(await key('procedure')).toBeUndefined();
    await succeeds('undrain', primary.name);
    expect(await load.finish()).toEqual([]);
  });

  it("continues after the primary's daemon is killed at each step", async () => {
    await roles();
    load = await Load.start(lab, cluster);
    for (const step of LEADER_STEPS) {
      const [primary] = await roles();
      const command = await Ctl.start(lab, primary, [...DRAIN, primary.name]);
      await command.prints(step);
      const victim = cluster.node((await cluster.leader()) ?? primary.name);
      await victim.kill();
      await victim.start();
      // A switchover that the daemon's death made fail stops the command.
      if ((await command.ended()).code !== 0) await succeeds(...DRAIN, primary.name);
      const next = await guarantee('no recovery', () => cluster.healthy(DEADLINE_MS));
      expect(next.name).not.toBe(primary.name);
      await succeeds('undrain', primary.name);
    }
    await load.finish();
  });

  it('waits for a transaction on the leader, which stays electable, and is cancelled by undrain', async () => {
    const [primary] = await roles();
    const client = await primary.connect();
    onTestFinished(() => client.end());
    await client.query('BEGIN; CREATE TABLE report AS SELECT pg_sleep(1.5)::text');
    const waiting = new RegExp(`^Waiting for a transaction on ${primary.name}`, 'm');
    const interrupted = await Ctl.start(lab, primary, [...DRAIN, primary.name]);
    await interrupted.prints(waiting);
    interrupted.process.signal('SIGINT');
    expect(await interrupted.ended()).toEqual({
      code: null,
      output: expect.stringContaining(`To continue, run: tenurectl drain demo ${primary.name}`),
    });
    const command = await Ctl.start(lab, primary, [...DRAIN, primary.name]);
    await command.prints(waiting);
    expect(await key(`drained/${primary.name}`)).toBeUndefined();
    const undrained = await succeeds('undrain', primary.name);
    expect(undrained).toContain('Cancelled the drain');
    expect(undrained).not.toContain('is not drained');
    expect((await command.ended()).output).toContain('cancelled the procedure');
    await client.query('COMMIT');
    expect(await cluster.leader()).toBe(primary.name);
    expect([await key(`drained/${primary.name}`), await key('procedure')]).toEqual([
      undefined,
      undefined,
    ]);
  });

  it("moves a cascading standby away, with an operator's token", async () => {
    const [primary, upstream, follower] = await roles();
    const replicateFrom = async (replicatefrom: string | null, expected: string[]) => {
      follower.configure({ tags: { replicatefrom } });
      follower.daemon?.signal('SIGHUP');
      await expect.poll(() => senders(upstream), { timeout: DEADLINE_MS }).toEqual(expected);
    };
    await replicateFrom(upstream.name, [follower.name]);
    const created = await succeeds('token', 'create', 'on-call', '--role', 'operator');
    const env = { TENURE_CTL_TOKEN: /tenure_[\w-]+/.exec(created)?.[0] ?? '' };
    const api = ['-d', `tenure+http://${primary.address}:${primary.restPort}`];
    const remotely = async (...args: string[]) =>
      (await Ctl.start(lab, primary, [...api, ...args, upstream.name], env)).ended();

    expect((await remotely('drain', '--force')).output).toContain('would lose its quorum');
    expect(await remotely(...DRAIN)).toMatchObject({ code: 0 });
    expect(await senders(upstream)).toEqual([]);
    await expect.poll(() => senders(primary), { timeout: DEADLINE_MS }).toContain(follower.name);
    expect(await remotely('undrain')).toMatchObject({ code: 0 });
    await expect.poll(() => senders(upstream), { timeout: DEADLINE_MS }).toEqual([follower.name]);
    await replicateFrom(null, []);
  });

  it('takes the synchronous duty away, and leaves strict mode a standby', async () => {
    const [primary] = await roles();
    const setMode = (mode: string, strict: boolean) => {
      const pairs = [`synchronous_mode=${mode}`, `synchronous_mode_strict=${strict}`];
      return succeeds('edit-config', '--force', ...pairs.flatMap((pair) => ['-s', pair]));
    };
    await setMode('true', true);
    const sql = "SELECT application_name FROM pg_stat_replication WHERE sync_state = 'sync'";
    const drained = await until('one synchronous standby', async () => {
      const rows = await primary.query(sql);
      return rows.length === 1 && cluster.node(rows[0]?.application_name);
    });
    const other = cluster.others(primary.name).find((node) => node !== drained) as Node;
    load = await Load.start(lab, cluster);
    await succeeds(...DRAIN, drained.name);
    expect(await primary.query(sql)).toEqual([{ application_name: other.name }]);
    for (const { name } of [primary, other])
      expect(await tenurectl(lab, primary, ...DRAIN, name)).toEqual({
        code: 1,
        output: expect.stringContaining('no other standby could confirm commits'),
      });

    await setMode('true', false);
    expect(await succeeds(...DRAIN, primary.name)).toContain('replication becomes asynchronous');
    expect(await other.query('SHOW synchronous_standby_names')).toEqual([
      { synchronous_standby_names: '' },
    ]);
    for (const { name } of [primary, drained]) await succeeds('undrain', name);
    await setMode('quorum', false);
    expect(await load.finish()).toEqual([]);
  });

  it('is shown while the member is down, and leaves failover on for the others', async () => {
    const [primary, drained, other] = await roles();
    await succeeds(...DRAIN, drained.name);
    await drained.stop();
    await until('the status', async (seen) => {
      const { problems, members } = await statusOf(primary);
      seen(problems.join());
      const { server, drained: shown } = members.find(({ name }) => name === drained.name) ?? {};
      const quiet = problems.join() === `${drained.name} is drained`;
      return quiet && server === null && typeof shown?.since === 'string';
    });
    expect(await succeeds('list')).toMatch(new RegExp(`Drained: ${drained.name} \\(since 20`));
    const findings = async () =>
      (await tenurectl(lab, primary, 'doctor', '-f', 'json')).output.match(
        /(?<="id": ")failover\.[\w-]+/g,
      );
    await expect.poll(findings, { timeout: DEADLINE_MS }).toEqual(['failover.drained']);

    load = await Load.start(lab, cluster);
    await primary.killEverything();
    await guarantee('no recovery', () =>
      until('the failover', async () => (await cluster.primaries()).includes(other.name)),
    );
    await Promise.all([primary.start(), drained.start()]);
    await load.finish();
    await succeeds('undrain', drained.name);
  });

  it('can be ended without a leader, when all other members are lost', async () => {
    const [primary, drained, other] = await roles();
    await succeeds(...DRAIN, drained.name);
    await Promise.all([primary.killEverything(), other.killEverything()]);
    await until('the lease to end', async () => !(await cluster.etcd.get('/service/demo/leader')));
    const failover = ['failover', '--candidate', drained.name, '--force'];
    expect((await tenurectl(lab, drained, ...failover)).output).toContain('tenurectl undrain');
    expect(await succeeds('undrain', drained.name)).toContain('The cluster has no leader');
    await succeeds(...failover);
    await until('its promotion', async () => (await cluster.primaries()).includes(drained.name));
  });
});
