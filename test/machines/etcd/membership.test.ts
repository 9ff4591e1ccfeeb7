/** The invariants that membership.ts lists, from any state with up to three members on five machines. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  type EtcdChange,
  type EtcdState,
  hasFinalMembers,
  nextEtcdChange,
  type Peer,
} from '../../../src/machines/etcd/membership.ts';

const RUNS = { seed: 1, numRuns: 3000 };
const ADDRESSES = ['a', 'b', 'c', 'd', 'e'];
const some = fc.subarray(ADDRESSES, { maxLength: 2 });

const states: fc.Arbitrary<EtcdState> = fc
  .record({
    all: fc.shuffledSubarray(ADDRESSES, { minLength: 1 }),
    size: fc.constantFrom([1, 0], [1, 1], [2, 0], [2, 1], [3, 0]),
    down: some,
    witnesses: some,
    removed: some,
    drained: some,
    primary: fc.constantFrom(null, ...ADDRESSES),
  })
  .map(({ all, size: [voters, learners], down, witnesses, ...rest }) => ({
    ...rest,
    leaderId: all[0] ?? null,
    members: all
      .slice(0, voters + learners)
      .map((address, index) => ({
        id: address,
        address,
        learner: index >= voters,
        healthy: index === 0 || !down.includes(address),
      }))
      .toSorted((a, b) => a.id.localeCompare(b.id)),
    machines: all
      .filter((address) => !rest.removed.includes(address))
      .map((address) => ({
        address,
        witness: witnesses.includes(address),
        ready: !down.includes(address),
      })),
  }))
  .filter(hasQuorum);

function votersOf({ members }: EtcdState): Peer[] {
  return members.filter(({ learner }) => !learner);
}

function hasQuorum(state: EtcdState): boolean {
  return 2 * votersOf(state).filter(({ healthy }) => healthy).length > votersOf(state).length;
}

function after(state: EtcdState, { action, address }: EtcdChange): EtcdState {
  const { members } = state;
  if (action === 'lead') return { ...state, leaderId: address };
  if (action === 'add')
    return {
      ...state,
      members: [...members, { id: address, address, learner: true, healthy: true }],
    };
  if (action === 'promote')
    return {
      ...state,
      members: members.map((one) => (one.id === address ? { ...one, learner: false } : one)),
    };
  return { ...state, members: members.filter(({ id }) => id !== address) };
}

/** Applies changes until there is none, or until etcd would refuse one that costs its quorum. */
function settle(start: EtcdState): EtcdState {
  let state = start;
  for (let count = 0; count < 12; count++) {
    const change = nextEtcdChange(state);
    if (change === null || !hasQuorum(after(state, change))) return state;
    state = after(state, change);
  }
  throw new Error('the changes do not end');
}

it('every change keeps the invariants', async () => {
  const actions = new Set<string>();
  const property = fc.property(states, (state) => {
    const change = nextEtcdChange(state);
    if (change === null) return;
    const { action, address } = change;
    actions.add(action);
    const next = after(state, change);
    const voters = votersOf(next);
    expect(next.members.length).toBeLessThanOrEqual(3);
    expect(next.members.length - voters.length).toBeLessThanOrEqual(1);
    expect(voters.find(({ id }) => id === next.leaderId)?.healthy).toBe(true);
    if (action === 'promote') expect(voters.find(({ id }) => id === address)?.healthy).toBe(true);
    if (state.removed.includes(address)) expect(action).toBe('remove');
    else expect(hasQuorum(next)).toBe(true);
  });
  await fc.assert(property, RUNS);
  expect([...actions].sort()).toEqual(['abandon', 'add', 'lead', 'promote', 'remove']);
});

it('the changes end, and never at two voters', async () => {
  await fc.assert(
    fc.property(states, (state) => votersOf(settle(state)).length !== 2),
    RUNS,
  );
});

it('running machines get the members that they should have', async () => {
  const property = fc.property(states, (state) => {
    fc.pre(
      state.machines.every(({ ready }) => ready) && state.members.every(({ healthy }) => healthy),
    );
    // `member remove` refuses to remove etcd's last member.
    fc.pre(state.members.some(({ address }) => !state.removed.includes(address)));
    const { members, machines } = settle(state);
    return hasFinalMembers(
      members.map((one) => ({ ...one, name: one.id })),
      machines,
    );
  });
  await fc.assert(property, RUNS);
});
