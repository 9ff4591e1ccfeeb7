import { expect, it } from 'vitest';
import { examineWithHistory } from '../../src/ctl/doctor/with-history.ts';
import { checkPaths } from '../../src/health/checks/paths.ts';
import { Evidence } from '../../src/health/evidence.ts';
import { examine } from '../../src/health/examine.ts';
import type { Finding } from '../../src/protocol/health.ts';
import type { MachineReport } from '../../src/protocol/machine-services.ts';
import { factsWith, known } from '../ctl/doctor/facts.ts';

/** n1 and n2 are running members, and nothing is known of n3. A path is written as "from to fault". */
function machinesWith(paths: readonly string[], closed?: string): MachineReport[] {
  return ['n1', 'n2', 'n3'].map((name) => {
    const own = paths.map((one) => one.split(' ')).filter(([from]) => from === name);
    const routes = {
      paths: own.map(([, to, fault = null]) => ({ to, fault })),
      ...(name === closed && { closed: 'HAProxy has no primary' }),
    };
    const health = { routes, stopped: [], certificates: [], proxies: [], disks: known([]) };
    return { name, address: name, services: [], health } as unknown as MachineReport;
  });
}

function problemsOf(paths: readonly string[], closed?: string): string[] {
  const machines = machinesWith(paths, closed);
  return [...checkPaths(factsWith(), machines)].map((one) => ('problem' in one ? one.problem : ''));
}

it.each<[string[], RegExp]>([
  [
    ['n1 n2 silent', 'n2 n1 silent', 'n3 n1'],
    /meet at the link between n1 and n2: n1 to n2, n2 to n1/,
  ],
  [['n1 n3 silent', 'n2 n3'], /meet at the link between n1 and n3/],
  [['n1 n3 large-packets', 'n2 n3 large-packets'], /meet at n3: .* Only large packets are lost/],
  [['n2 n1 rest-port', 'n3 n1 rest-port'], /meet at n1: .* the daemon's port/],
  [['n1 n2 lossy', 'n2 n3 lossy', 'n3 n1 lossy'], /on several links/],
])('names where the paths %j meet', (paths, problem) => {
  expect(problemsOf(paths)).toEqual([expect.stringMatching(problem)]);
});

it('does not call a leader down whose REST port is blocked', () => {
  const facts = factsWith({ primary: { state: 'unknown', server: null } });
  const services = known(machinesWith(['n2 n1 rest-port', 'n3 n1 rest-port']));
  const { findings } = examine({ ...facts, services });
  expect(findings.map(({ id }) => id)).not.toContain('failover.member-down');
  expect(findings).toContainEqual(
    expect.objectContaining({ id: 'services.path-fails', severity: 'error' }),
  );
});

it.each([
  ['large-packets', ['services.path-fails']],
  ['lossy', ['failover.slow', 'services.path-fails']],
])('explains the timeouts of a member only by large packets: %s', (fault, ids) => {
  const facts = factsWith({ standby: { server: null, slow: true } });
  const services = known(machinesWith([`n1 n2 ${fault}`, `n3 n2 ${fault}`]));
  const { findings } = examine({ ...facts, services });
  expect(findings.map(({ id }) => id).filter((id) => /slow|path/.test(id))).toEqual(ids);
});

it('replaces the earlier place of a fault, also while other machines give no report', () => {
  const withPaths = (paths: string[], status = {}) => ({
    ...factsWith({ status }),
    services: known(
      machinesWith(paths).map((one) =>
        one.name === 'n2' ? one : { ...one, health: undefined, error: 'no answer' },
      ),
    ),
  });
  const ofPaths = ({ id }: { id: string }) => id === 'services.path-fails';
  const [found] = examine(withPaths(['n2 n1 rest-port'])).findings.filter(ofPaths);
  const earlier = { ...(found as Finding), since: '2030-01-01T00:00:00.000Z', unverified: true };
  const facts = withPaths(['n2 n1 large-packets', 'n2 n3 large-packets'], {
    health: { findings: [earlier] },
  });
  expect(examineWithHistory(facts).findings.filter(ofPaths)).toMatchObject([{ subject: 'n2' }]);
  expect(new Evidence(facts).mayHide(earlier, [])).toBe(false);
});

it('leaves a machine that is off to the other checks', () => {
  expect(problemsOf(['n1 n3 silent', 'n2 n3 silent', 'n1 n2'])).toEqual([]);
});

it('reports closed ports by themselves only if no path explains them', () => {
  expect(problemsOf([], 'n2')).toEqual([
    'The ports for clients are closed: HAProxy has no primary.',
  ]);
  expect(problemsOf(['n2 n1 silent'], 'n2')).toHaveLength(1);
});
