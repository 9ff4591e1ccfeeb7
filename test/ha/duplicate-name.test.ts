/** Detection of another daemon with this member's name (field D3). */
import { expect, it } from 'vitest';
import { checkDuplicateName } from '../../src/ha/duplicate-name.ts';
import * as given from '../core/observations.ts';

const OLD = 'http://10.0.0.1:8008/patroni';
const own = { name: 'n1', apiUrl: 'http://db1:8008/patroni' };
const cluster = given.cluster({ members: [given.member('n1', { apiUrl: OLD, leaseId: '7' })] });
const before = { promotedHere: [], promotionAsked: null, promise: null, leaseBoot: 'today' };

/** A daemon answers at the old address. */
const found = (leaseId: string | null, boot = 'today', answers = true): Promise<string | null> =>
  checkDuplicateName(cluster, { liveness: async () => answers, ask: async () => [] }, own, {
    node: { ...before, leaseId },
    boot,
  });

it('a running daemon at another address keeps this one from starting', async () => {
  expect(await found('5')).toContain(`already a node named 'n1' running at ${OLD}`);
  expect(await found(null)).toContain(OLD);
  expect(await found('5', 'today', false)).toBeNull();
});

it("the previous run's key with a former address does not, as this daemon may answer there", async () => {
  expect(await found('7')).toBeNull();
});

it('after a reboot the key may belong to a clone that runs elsewhere', async () => {
  expect(await found('7', 'tomorrow')).toContain(OLD);
});

it.each([
  ['shows a server, and none runs here', given.peer('n1', 5000), true, true],
  ['may show the local server', given.peer('n1', 5000), false, false],
  ['shows no server', given.silent('n1'), true, false],
])('with the same connect_address, the answer %s', async (_what, answer, stopped, refused) => {
  const peers = { liveness: async () => true, ask: async () => [answer] };
  const state = { node: { ...before, leaseId: null }, boot: 'today' };
  const why = await checkDuplicateName(cluster, peers, { ...own, apiUrl: OLD }, state, stopped);
  expect(why !== null).toBe(refused);
});
