import { expect, it } from 'vitest';
import { Evidence } from '../../src/health/evidence.ts';
import { examine } from '../../src/health/examine.ts';
import { endpoint, factsWith, known, UNKNOWN } from '../ctl/doctor/facts.ts';

it('reports a dead voter unless it is drained, and keeps it while the voters are unknown', () => {
  const voters = [
    { name: 'dead', host: 'a', healthy: false, drained: false },
    { name: 'drained', host: 'b', healthy: false, drained: true },
    { name: 'hidden', host: 'c', healthy: null, drained: false },
  ];
  const { findings } = examine(factsWith({ status: { etcd: { voters } } }));
  expect(findings).toMatchObject([{ id: 'etcd.voter-down', subject: 'dead' }]);
  expect(findings.flatMap((one) => new Evidence(factsWith()).gaps(one, false))).toEqual(['voters']);
});

it("gives etcdctl the certificates of init's etcd", () => {
  const n1 = { etcd: [endpoint({ readMs: known(300) })] };
  const { findings } = examine(factsWith({ n1, facts: { services: known([]) } }));
  expect(findings.find(({ id }) => id === 'etcd.slow')?.remedy.at(-1)?.command).toBe(
    'sudo etcdctl --endpoints=http://e1:2379 --cacert=/etc/tenure/tls/ca.crt --cert=/etc/tenure/tls/machine.crt --key=/etc/tenure/tls/machine.key endpoint health',
  );
});

it("does not blame a standby's collation library while the primary's is unknown", () => {
  const mismatches = [{ database: 'app', recorded: '2.31', actual: '2.36' }];
  const facts = factsWith({
    n1: { collations: UNKNOWN },
    n2: { collations: { value: { mismatches } } },
  });
  expect(examine(facts)).toMatchObject({
    findings: [],
    unchecked: [{ member: 'n1' }, { member: 'n2' }],
  });
});
