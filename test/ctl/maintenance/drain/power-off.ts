/** The tests that power-off.real.test.ts runs inside network namespaces. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Lab, type Node } from '../../../support/lab/index.ts';
import { NamespaceMachines } from '../../../support/lab/machines.ts';
import { Ctl, DEADLINE_MS, Load, rolesIn, tenurectl, until } from '../site.ts';

export const LIMIT_MS = 900_000;

export function testDrainedMachines(): void {
  describe('three machines', { timeout: LIMIT_MS }, () => {
    let lab: Lab;
    let machines: NamespaceMachines;
    let load: Load | undefined;

    beforeAll(async () => {
      lab = Lab.open();
      machines = await NamespaceMachines.create(lab, { pgbouncer: true });
      await machines.cluster.startDaemons();
      await machines.cluster.healthy(DEADLINE_MS);
    });
    afterAll(async () => {
      await load?.stop();
      await lab?.close();
    });

    const ctl = (on: Node, ...args: string[]) => tenurectl(lab, on, ...args, '--force');
    const succeeds = async (on: Node, ...args: string[]): Promise<string> => {
      const { code, output } = await ctl(on, ...args);
      expect(code, output).toBe(0);
      return output;
    };
    const etcdOn = ({ name }: Node): string => name.replace('n', 'e');
    const otherThan = ({ name }: Node): Node => machines.cluster.others(name)[0] as Node;

    it('are drained and lose their power in turn, and no statement fails', async () => {
      const { cluster } = machines;
      const [first] = await rolesIn(cluster);
      load = await Load.start(lab, cluster);
      for (const node of [first, ...cluster.others(first.name)]) {
        const other = otherThan(node);
        await cluster.etcd.moveLeader(etcdOn(node));
        if (node === first)
          await (await Ctl.start(lab, node, ['drain', node.name, '--force'])).killAt(
            /^Moving etcd/m,
          );
        await succeeds(other, 'drain', node.name);
        const primary = await cluster.waitForPrimary();
        expect(primary.name).not.toBe(node.name);
        expect((await cluster.etcd.leader()).name).not.toBe(etcdOn(node));
        const [names] = await primary.query('SHOW synchronous_standby_names');
        expect(names?.synchronous_standby_names).not.toContain(node.name);
        const { etcd } = cluster;
        const survivor = etcd.members.find(({ name }) => name === etcdOn(other));

        await machines.cutPower(node);
        if (node === first) {
          const key = ['get', '--keys-only', `/service/${cluster.scope}/members/${node.name}`];
          await until('its key to expire', async () => (await etcd.etcdctl(key, survivor)) === '');
        }
        await primary.query('CREATE TABLE IF NOT EXISTS off (name text)');
        await primary.query(`INSERT INTO off VALUES ('${node.name}')`);
        await machines.restorePower(node);
        await until('the reboot', async () => (await node.rest('/health')).status === 200);
        expect((await node.rest('/replica')).status).toBe(503);

        await succeeds(other, 'undrain', node.name);
        expect((await node.rest('/replica')).status).toBe(200);
        const row = `SELECT FROM off WHERE name = '${node.name}'`;
        await until('the row of the outage', async () => (await node.query(row)).length === 1);
        expect(await cluster.leader()).toBe(primary.name);
        await etcd.ready(DEADLINE_MS);
      }
      expect(await load.finish()).toEqual([]);
    });

    it('refuse a second drain, which could stop etcd', async () => {
      const primary = await machines.cluster.waitForPrimary();
      const [one, two] = machines.cluster.others(primary.name) as [Node, Node];
      await succeeds(primary, 'drain', one.name);
      const cause = `runs the etcd member "${etcdOn(two)}"; the etcd member "${etcdOn(one)}" is on the drained ${one.name}`;
      expect(await ctl(primary, 'drain', two.name)).toEqual({
        code: 1,
        output: expect.stringContaining(cause),
      });
      await succeeds(primary, 'undrain', one.name);
    });

    it('refuse a drain while another etcd member is down', async () => {
      const { cluster } = machines;
      const primary = await cluster.waitForPrimary();
      const [one, two] = cluster.others(primary.name) as [Node, Node];
      await cluster.etcd.moveLeader(etcdOn(primary));
      await cluster.etcd.members.find(({ name }) => name === etcdOn(one))?.kill();
      expect(await ctl(primary, 'drain', two.name)).toEqual({
        code: 1,
        output: expect.stringContaining(`"${etcdOn(one)}" is down`),
      });
    });
  });
}
