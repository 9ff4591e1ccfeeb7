import { expect, it } from 'vitest';
import { checkOwnEtcd } from '../../src/health/checks/own-etcd.ts';

it('blames too few voters on the learner that does not answer', () => {
  const spare = {
    voter: false,
    learner: false,
    compared: false,
    fault: null,
    differs: false,
    unsafeVersion: null,
    problems: [],
  };
  const machines = [
    { ...spare, name: 'db1', learner: true },
    { ...spare, name: 'db2' },
    { ...spare, name: 'db3', voter: true, compared: true },
  ];
  const [finding] = checkOwnEtcd({ quorum: true, machines });
  expect(finding).toMatchObject({
    problem: 'etcd should have 3 voters, but has 1 (db3). The learner on db1 does not answer.',
  });
});
