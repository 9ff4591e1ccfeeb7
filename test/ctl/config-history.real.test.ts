/** The configuration history on a real etcd, with every kind of writer. */
import { hostname } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { ListedChange } from '../../src/ctl/config/history.ts';
import { patronictl, patroniIsInstalled } from '../e2e/cluster/patroni.ts';
import { logged, logMark } from '../e2e/daemon/watching.ts';
import { CHECKOUT, Cluster, Lab, type Node, waitFor } from '../support/lab/index.ts';
import { needs } from '../support/needs.ts';

const DEADLINE_MS = 60_000;
const CONFIG = '/service/demo/config';
const HISTORY = '/service/demo.config-history/';
let lab: Lab;
let cluster: Cluster;
let node: Node;

beforeAll(async () => {
  lab = Lab.open();
  const dcs = { ttl: 120, loop_wait: 5, retry_timeout: 30 };
  const config = { restapi: { authentication: { username: 'operator', password: 'secret' } } };
  cluster = await Cluster.create(lab, { nodes: 1, haproxy: false, dcs, config });
  await cluster.startDaemons();
  node = await cluster.waitForPrimary({ deadlineMs: 2 * DEADLINE_MS });
}, 3 * DEADLINE_MS);
afterAll(() => lab?.close());

const run = (args: readonly string[], env = {}) =>
  execa(join(CHECKOUT, 'bin/tenurectl'), args, {
    extendEnv: false,
    env: { PATH: process.env.PATH, USER: 'carol', ...env },
  });
const ctl = (...args: readonly string[]) => run(['-c', node.configFile, ...args]);
const stored = async () => JSON.parse((await cluster.etcd.get(CONFIG))?.value ?? '{}');

function newest(source: ListedChange['source']): Promise<ListedChange> {
  return waitFor(`a record of the source ${source}`, DEADLINE_MS, async (seen) => {
    const [change]: ListedChange[] = JSON.parse((await ctl('config-history', '-f', 'json')).stdout);
    seen(JSON.stringify(change));
    return change?.current === true && change.source === source && change;
  });
}

describe('the configuration history', { timeout: 3 * DEADLINE_MS }, () => {
  it('names the bootstrap, and the user of tenurectl', async () => {
    expect((await newest('writer')).author).toMatchObject({
      from: node.name,
      via: 'the bootstrap',
    });
    const start = Date.now();
    await ctl('edit-config', '--force', '-p', 'lock_timeout=7s');
    const change = await newest('writer');
    expect(change).toMatchObject({
      author: { user: 'carol', from: hostname(), via: 'tenurectl edit-config' },
      difference: ['+ postgresql.parameters.lock_timeout: "7s"'],
    });
    expect(Date.parse(change.at)).toBeGreaterThan(start);
  });

  it(
    'undoes an edit of patronictl, but not its pause',
    needs(patroniIsInstalled(), 'Patroni'),
    async () => {
      const { revision } = await newest('writer');
      await patronictl(node, 'edit-config', '--force', '-q', '-p', 'lock_timeout=9s');
      expect(await newest('watch')).toMatchObject({
        author: null,
        difference: [expect.stringContaining('7s'), expect.stringContaining('9s')],
      });
      await patronictl(node, 'pause');
      expect(await newest('writer')).toMatchObject({
        author: {
          user: 'operator',
          from: expect.stringMatching(/^127\./),
          via: `PATCH /config on ${node.name}`,
        },
        difference: ['+ pause: true'],
      });
      await ctl('revert-config', '--force', '--to', String(revision));
      expect(await stored()).toMatchObject({ pause: true });
      await ctl('resume');
      await expect
        .poll(() => node.query('SHOW lock_timeout'), { timeout: DEADLINE_MS })
        .toEqual([{ lock_timeout: '7s' }]);
    },
  );

  it('records a raw write without its secret, and checks a return to it', async () => {
    const values = await stored();
    Object.assign(values.postgresql.parameters, { no_such_parameter: 1, 'app.token': 'hunter2' });
    await cluster.etcd.put(CONFIG, JSON.stringify(values));
    const { revision } = await newest('watch');
    await ctl('revert-config', '--force');
    expect(JSON.stringify(await cluster.etcd.list('/'))).not.toContain('hunter2');
    await expect(ctl('revert-config', '--force', '--to', String(revision))).rejects.toThrow(
      /Error: .*no_such_parameter/,
    );
    expect((await stored()).postgresql.parameters).not.toHaveProperty('no_such_parameter');
  });

  it("works with an admin's token alone, and not with an operator's", async () => {
    const api = ['-d', `tenure+http://${node.address}:${node.restPort}`];
    const login = async (name: string, role: string) => ({
      TENURE_CTL_TOKEN: (await ctl('token', 'create', name, '--role', role)).stdout,
    });
    await expect(run([...api, 'config-history'], await login('bob', 'operator'))).rejects.toThrow(
      'admin',
    );
    const alice = await login('alice', 'admin');
    await run([...api, 'edit-config', '--force', '-s', 'loop_wait=4'], alice);
    await run([...api, 'revert-config', '--force'], alice);
    expect(await newest('writer')).toMatchObject({
      author: {
        user: expect.stringContaining('alice'),
        via: expect.stringContaining('revert-config'),
      },
      difference: ['- loop_wait: 4', '+ loop_wait: 5'],
    });
  });

  it("does not hinder a change if the etcd role covers only the cluster's keys", async () => {
    const { etcd } = cluster;
    const grant = (prefix: string) =>
      etcd.etcdctl(['role', 'grant-permission', 'ours', 'readwrite', '--prefix=true', prefix]);
    await node.stop(DEADLINE_MS);
    await etcd.etcdctl(['user', 'add', 'tenure:Secret-1']);
    await etcd.etcdctl(['role', 'add', 'ours']);
    await grant('/service/demo/');
    await etcd.etcdctl(['user', 'grant-role', 'tenure', 'ours']);
    await etcd.demandUsers('secret of root');
    node.configure({ etcd3: { username: 'tenure', password: 'Secret-1' } });
    const mark = logMark(node);
    await node.start();
    await logged(node, mark, /cannot record the configuration history/, DEADLINE_MS);
    await cluster.waitForPrimary({ deadlineMs: DEADLINE_MS });
    const { stderr } = await ctl('edit-config', '--force', '-s', 'loop_wait=3');
    expect(stderr).toContain(`permission on the prefix ${HISTORY}`);
    expect(await stored()).toMatchObject({ loop_wait: 3 });
    await expect(ctl('config-history')).rejects.toThrow(HISTORY);
    await grant(HISTORY);
    await ctl('pause');
    expect((await newest('writer')).difference).toEqual(['+ pause: true']);
  });
});
