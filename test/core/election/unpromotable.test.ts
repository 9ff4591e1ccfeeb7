import { expect, it } from 'vitest';
import { rememberWinner, stepTimeoutMs } from '../../../src/core/memory/slow-cluster.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import { inheritedGuarantee, NO_GUARANTEE } from '../../../src/core/sync/quorum.ts';
import { itDecides } from '../decisions.ts';
import * as given from '../observations.ts';
import { unpromotableCases } from './unpromotable-cases.ts';

itDecides(unpromotableCases);

it('a winner from outside /sync keeps its members only if it has every commit', () => {
  const before = { leader: 'n1', voters: ['n2'], quorum: 0 };
  expect(inheritedGuarantee(before, 'n3', true)).toEqual({ voters: ['n1', 'n2'], quorum: 0 });
  expect(inheritedGuarantee(before, 'n3', false)).toEqual(NO_GUARANTEE);
});

it('timeouts double with each winner that was not promoted, until there is a primary', () => {
  const leaders = [
    'n1 primary',
    'n1 demoted',
    'n2 replica',
    'n3 replica',
    'n1 replica',
    'n2 replica',
    'n3 replica',
    'n3 primary',
  ];
  let winner: Memory['winner'];
  const timeouts = leaders.map((text) => {
    const [name = '', role = ''] = text.split(' ');
    const leader = { name, leaseId: '1', createRevision: 5, modRevision: 5 };
    const cluster = given.known(given.cluster({ leader, members: [given.member(name, { role })] }));
    winner = rememberWinner(winner, { cluster });
    return stepTimeoutMs({ memory: given.memory({ winner }), settings: given.settings() }) / 1000;
  });
  expect(timeouts).toEqual([2, 2, 2, 4, 8, 16, 16, 2]);
});
