/** Timeouts that the cheap facts contradict, or that a drain explains. */
import { expect, it } from 'vitest';
import { examineWithHistory } from '../../src/ctl/doctor/with-history.ts';
import { Evidence } from '../../src/health/evidence.ts';
import { isRaised } from '../../src/health/identity.ts';
import { endpoint, factsWith, known, login } from '../ctl/doctor/facts.ts';

const TIMED_OUT = { known: false, why: 'no answer in 4000 ms' } as const;

it('lets timeouts clear once the lease and the WAL stream contradict them', () => {
  const n2 = {
    etcd: [endpoint({ readMs: TIMED_OUT })],
    logins: known([login({ target: 'n1', outcome: 'unreachable', error: TIMED_OUT.why })]),
  };
  const { findings } = new Evidence(factsWith({ n2, status: { etcd: { reachable: false } } }))
    .report;
  expect(findings.map(({ id }) => id)).toEqual(['etcd.unreachable', 'hba.unreachable']);
  const later = new Evidence(factsWith({ n2, standby: { replication: { upstream: 'n1' } } }));
  expect(later.report).toMatchObject({
    findings: [],
    unchecked: [{ member: 'n2' }, { member: 'n1' }],
  });
  expect(findings.flatMap((one) => later.gaps(one, true))).toEqual([]);
});

it("explains by a drain only that machine's etcd", () => {
  const dead = [2, 3].map((host) =>
    endpoint({ url: `http://10.0.0.${host}:2379`, readMs: TIMED_OUT }),
  );
  const standby = { server: null, drained: { since: '2030-06-01T00:00:00.000Z' } };
  const { findings } = examineWithHistory(
    factsWith({ n1: { etcd: [endpoint(), ...dead] }, standby }),
  );
  expect(findings.filter(isRaised)).toMatchObject([{ subject: 'http://10.0.0.3:2379' }]);
});
