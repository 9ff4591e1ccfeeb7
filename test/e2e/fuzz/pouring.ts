/** Bad input for a real cluster: REST requests and contents of keys at once, then a look at its health. */
import { request as httpRequest } from 'node:http';
import { expect } from 'vitest';
import { type Cluster, type Node, waitFor } from '../../support/lab/index.ts';
import { logMark, pair, replicates } from '../daemon/watching.ts';
import { fc } from './draws.ts';
import { contents, type FuzzRequest, requests } from './inputs.ts';

const AT_ONCE = 4;

/** Who leads, and whose cluster it is, are left alone here: garbage.real.test.ts has those. */
const KEYS = ['config', 'status', 'history', 'failover', 'sync', 'failsafe', 'members/x'].concat(
  [
    'members/n1',
    'members/n2',
    'tenure/timeline',
    'tenure/handover',
    'tenure/floor',
    'tenure/bootstrap',
  ],
  ['tenure/elected', 'optime/leader', 'nonsense', 'tenure/', 'members/'],
);

/** A request to a node, or contents of a key. */
export type Input =
  | { readonly node: 'n1' | 'n2'; readonly request: FuzzRequest }
  | { readonly key: string; readonly content: string };

/** Half of them requests. */
export const inputs: fc.Arbitrary<Input> = fc.oneof(
  fc.record({ node: fc.constantFrom('n1', 'n2'), request: requests }),
  fc.record({ key: fc.constantFrom(...KEYS), content: contents }),
);

/** The status, or null when the connection ended without an answer. */
function send(node: Node, request: FuzzRequest, from: string): Promise<number | null> {
  const { method, path, headers, body } = request;
  return new Promise((resolve) => {
    const length = body === null ? {} : { 'content-length': Buffer.byteLength(body) };
    const options = {
      port: node.restPort,
      host: node.address,
      localAddress: from,
      method,
      path,
      headers: { ...headers, ...length },
      agent: false,
      timeout: 20_000,
    };
    const sent = httpRequest(options, (response) => {
      response.resume();
      response.on('close', () => resolve(response.statusCode ?? null));
    });
    sent.on('error', () => resolve(null));
    sent.on('timeout', () => sent.destroy());
    sent.end(body ?? undefined);
  });
}

/** Over etcd's own JSON: a program for each of thousands of writes would cost more than all else. */
async function put(cluster: Cluster, key: string, value: string): Promise<void> {
  const body = { key: base64(`/service/${cluster.scope}/${key}`), value: base64(value) };
  const answer = await fetch(`${cluster.etcd.urls[0]}/v3/kv/put`, {
    method: 'POST',
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(10_000),
  });
  if (!answer.ok) throw new Error(`etcd took no ${key}: ${await answer.text()}`);
}

function base64(text: string): string {
  return Buffer.from(text.toWellFormed()).toString('base64');
}

/**
 * Gives each input once, several at a time, and counts the answers by status. Every hundredth of a second
 * of requests comes from another address of the loopback: the rate for each is not what is looked at here.
 */
export async function pour(
  cluster: Cluster,
  all: readonly Input[],
): Promise<ReadonlyMap<number | null, number>> {
  const statuses = new Map<number | null, number>();
  let next = 0;
  const worker = async (): Promise<void> => {
    for (let at = next++; at < all.length; at = next++) {
      const input = all[at] as Input;
      if ('key' in input) await put(cluster, input.key, input.content);
      else {
        const from = `127.0.0.${2 + (at % 250)}`;
        const status = await send(cluster.node(input.node), input.request, from);
        statuses.set(status, (statuses.get(status) ?? 0) + 1);
      }
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, worker));
  return statuses;
}

/**
 * Pours the inputs, does what an operator would afterwards (the right `config`, nothing scheduled), and
 * waits until the cluster is healthy with the same daemons, none of which has reported a bug.
 */
export async function survives(
  cluster: Cluster,
  config: unknown,
  all: readonly Input[],
): Promise<ReadonlyMap<number | null, number>> {
  const daemons = cluster.nodes.map((node) => node.daemon?.pid);
  const marks = cluster.nodes.map(logMark);
  const statuses = await pour(cluster, all);
  expect([...statuses.keys()].filter((status) => status !== null && status > 503)).toEqual([]);

  await put(cluster, 'config', JSON.stringify(config));
  for (const key of ['failover', 'members/x'])
    await cluster.etcd.delete(`/service/${cluster.scope}/${key}`);
  for (const node of cluster.nodes) await node.rest('/restart', { method: 'DELETE' });
  const { primary, replica: standby } = await pair(cluster);
  await replicates(primary, standby);
  await waitFor('every member as it is, in /cluster', 30_000, async (seen) => {
    const members = await cluster.membersSeenBy(primary);
    seen(JSON.stringify(members));
    return members.length === 2 && members.every(({ state }) => /running|streaming/.test(state));
  });
  expect(cluster.nodes.map((node) => node.daemon?.pid)).toEqual(daemons);
  for (const [at, node] of cluster.nodes.entries()) {
    expect(node.isRunning(), `${node.name} has ended`).toBe(true);
    const said = marks[at]?.since().split('\n') ?? [];
    expect(said.filter((line) => /report it as a bug/.test(line))).toEqual([]);
  }
  return statuses;
}

/**
 * Leaves out what it can of a list that fails, the largest pieces first, until nothing can be left out or
 * `endsAt` (monotonic ms) has come.
 */
export async function smallest<T>(
  failing: readonly T[],
  fails: (tried: readonly T[]) => Promise<boolean>,
  endsAt: number,
): Promise<readonly T[]> {
  let best = failing;
  for (let size = Math.ceil(best.length / 2); size >= 1;) {
    let progress = false;
    for (let at = 0; at < best.length && best.length > 1;) {
      if (performance.now() > endsAt) return best;
      const tried = [...best.slice(0, at), ...best.slice(at + size)];
      if (tried.length > 0 && (await fails(tried))) {
        best = tried;
        progress = true;
      } else at += size;
    }
    if (size === 1 && !progress) break;
    size = size === 1 ? 1 : Math.ceil(size / 2);
  }
  return best;
}
