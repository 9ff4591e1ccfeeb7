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

it('does not advise a recovery for a disk that is not mounted', () => {
  const fault = "etcd's own disk is not mounted at /var/lib/tenure/etcd";
  const db1 = { name: 'db1', voter: true, learner: false, compared: true, differs: false };
  const machines = [{ ...db1, fault, unsafeVersion: null, problems: [] }];
  const findings = [...checkOwnEtcd({ quorum: true, machines })];
  expect(findings).toMatchObject([{ problem: `On db1, ${fault}.` }]);
  expect(JSON.stringify(findings)).not.toContain('recover');
});
