import { expect, it } from 'vitest';
import { examineWithHistory } from '../../src/ctl/doctor/with-history.ts';
import { endpoint, factsWith, known, UNKNOWN } from '../ctl/doctor/facts.ts';

function report(reachable: boolean, ...lockedOut: string[]) {
  const voters = ['n2', 'w'].map((name) => ({ name, host: name, healthy: false, drained: false }));
  return examineWithHistory(
    factsWith({
      both: { etcd: [endpoint({ readMs: UNKNOWN })] },
      status: { etcd: { reachable, voters }, takeover: { afterMs: 1000, obstacle: 'no voter' } },
      facts: {
        services: known([]),
        ownEtcd: known({ quorum: reachable, machines: [] }),
        rotation: known({
          open: false,
          unfinished: null,
          lockedOut: lockedOut.map((name) => ({ name, remedy: 'join' })),
        }),
      },
    }),
  );
}

it('begins with the lost quorum and its remedy', () => {
  const { summary, findings } = report(false, 'n2');
  expect(summary?.resilience).toMatch(/lost its quorum.*tenurectl recover/);
  expect(findings[0]?.id).toBe('etcd.no-quorum');
});

it('begins with the lockout on a machine that missed a rotation', () => {
  const { summary, findings } = report(false, 'n1');
  expect(summary?.resilience).toContain('the CA was replaced');
  expect(findings[0]?.id).toBe('certificates.locked-out');
});

it('offers to remove no machine whose daemon answers', () => {
  expect(JSON.stringify(report(true))).not.toContain('member remove n2');
});

it.each(['member remove w', 'edit-config'])('offers %s only with a quorum', (command) => {
  expect(JSON.stringify(report(true))).toContain(command);
  expect(JSON.stringify(report(false))).not.toContain(command);
});
