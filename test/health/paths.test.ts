import { expect, it } from 'vitest';
import { checkPaths } from '../../src/health/checks/paths.ts';
import { examine } from '../../src/health/examine.ts';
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

it('leaves a machine that is off to the other checks', () => {
  expect(problemsOf(['n1 n3 silent', 'n2 n3 silent', 'n1 n2'])).toEqual([]);
});

it('reports closed ports by themselves only if no path explains them', () => {
  expect(problemsOf([], 'n2')).toEqual([
    'The ports for clients are closed: HAProxy has no primary.',
  ]);
  expect(problemsOf(['n2 n1 silent'], 'n2')).toHaveLength(1);
});
