/** Which of etcd's members `doctor` asks a second time. */
import { expect, it, vi } from 'vitest';
import { inspectOwnEtcd } from '../../../src/machines/etcd/inspect.ts';
import type { Machine } from '../../../src/machines/settings.ts';

const { ADDRESSES, second } = vi.hoisted(() => ({
  ADDRESSES: ['192.0.2.1', '192.0.2.2'],
  second: { isOn: true, connections: 0 },
}));

vi.mock('../../../src/machines/etcd/data-directory.ts', () => ({
  describeFault: async () => null,
}));
vi.mock('../../../src/machines/protocol.ts', () => ({
  askStatus: async (_machine: Machine, address: string) =>
    address === ADDRESSES[0] || second.isOn
      ? { known: true, value: { problems: [] } }
      : { known: false, why: 'no answer' },
}));
vi.mock('../../../src/machines/cluster.ts', () => ({
  Cluster: class {
    readonly machine: Machine;
    #connecting: Promise<void> | undefined;
    constructor(machine: Machine) {
      this.machine = machine;
    }
    read = async () => ({ registry: { machines: [] }, voters: ADDRESSES, members: [] });
    etcdUrl = (address: string) => address;
    close = () => {};
    /** As with a real endpoint, requests that are sent together share one attempt. The first attempt is late. */
    #connect(): Promise<void> {
      this.#connecting ??= Promise.resolve().then(() => {
        this.#connecting = undefined;
        if (++second.connections === 1 || !second.isOn) throw new Error('no answer in 1000 ms');
      });
      return this.#connecting;
    }
    etcd = {
      status: async (address: string) => {
        if (address === ADDRESSES[1]) await this.#connect();
        return { version: '3.6.0', clusterId: '1', leaderId: '1', revision: 1, learner: false };
      },
      revision: async () => 1,
      voters: async () => [],
      digests: async () => ({}),
    };
  },
}));

it.each([
  ['again if its first connection was late, although its machine runs', true, 2],
  ['only once if its machine is off', false, 1],
])('asks a member %s', async (_name, isOn, connections) => {
  Object.assign(second, { isOn, connections: 0 });
  const machine = { address: ADDRESSES[0], peers: ADDRESSES, cluster: { own_etcd: true } };
  const facts = await inspectOwnEtcd(machine as unknown as Machine);
  expect(facts?.machines.map(({ compared }) => compared)).toEqual([true, isOn]);
  expect(second.connections).toBe(connections);
});
