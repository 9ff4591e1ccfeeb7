/** Where the failing paths between the machines meet. Each tenure-machine probes its paths to the others' PostgreSQL. */
import { logCommand, sudo } from '../../base/system-commands.ts';
import type { MachineReport, PathFault } from '../../protocol/machine-services.ts';
import {
  type Facts,
  type Finding,
  leaderOf,
  machinesOf,
  type Results,
  type Step,
  statusOf,
  step,
} from '../facts.ts';

interface Path {
  readonly from: string;
  readonly to: string;
  /** Null: it works. */
  readonly fault: string | null;
}

const FAULTS: Readonly<Record<PathFault, { readonly text: string; readonly advice: string }>> = {
  'large-packets': {
    text: 'Only large packets are lost, and small ones arrive.',
    advice: 'Compare the MTU of the interfaces, tunnels and switches, and let ICMP pass',
  },
  lossy: {
    text: 'Many packets are lost or delayed.',
    advice: 'Look for errors and drops on the interfaces and switches',
  },
  silent: {
    text: "PostgreSQL's port gives no answer.",
    advice: 'Check the cables, routes and firewall rules',
  },
  refused: {
    text: "Connections to PostgreSQL's port are refused.",
    advice: 'Check the routes, the firewall rules and postgresql.listen',
  },
  'rest-port': {
    text: "PostgreSQL answers, but the daemon's port, which HAProxy checks, does not.",
    advice: 'Check the firewall rules for the REST API',
  },
};

export function* checkPaths(facts: Facts, machines: readonly MachineReport[]): Results {
  const paths = machines.flatMap(({ name, health }) =>
    (health?.routes?.paths ?? []).flatMap(({ to, fault }): Path[] => {
      const target = machines.find(({ address }) => address === to);
      return target ? [{ from: name, to: target.name, fault }] : [];
    }),
  );
  const failing = paths.filter((one) => one.fault !== null && isServerUp(facts, one, paths));
  const closed = machines.filter(({ health }) => health?.routes?.closed !== undefined);
  if (failing.length > 0) yield pathsFail(facts, failing, closed);
  for (const { name, health } of closed) {
    // services.stopped says that no client can connect there.
    const lacksHaproxy = health?.stopped.some(({ service }) => service === 'haproxy');
    if (!lacksHaproxy && !failing.some(({ from }) => from === name))
      yield portsClosed(name, health?.routes?.closed ?? '');
  }
}

/** All paths to a machine that is off or a server that is stopped fail, which other checks report. */
function isServerUp(facts: Facts, { to, fault }: Path, paths: readonly Path[]): boolean {
  if (fault !== 'silent' && fault !== 'refused') return true;
  if (statusOf(facts, to)?.runs || paths.some((one) => one.to === to && one.fault === null))
    return true;
  return /^(running|streaming|in archive recovery)$/.test(statusOf(facts, to)?.state ?? '');
}

/** Whether the other machines reach this member's PostgreSQL, and only its daemon's port is closed to them. */
export const lacksOnlyRestPort = (facts: Facts, name: string): boolean =>
  allPathsHave(facts, name, 'rest-port');

export const dropsLargePackets = (facts: Facts, name: string): boolean =>
  allPathsHave(facts, name, 'large-packets');

function allPathsHave(facts: Facts, name: string, expected: PathFault): boolean {
  const machines = machinesOf(facts);
  const { address } = machines.find((one) => one.name === name) ?? {};
  const paths = machines
    .flatMap(({ health }) => health?.routes?.paths ?? [])
    .filter(({ to }) => to === address);
  return paths.length > 0 && paths.every(({ fault }) => fault === expected);
}

function pathsFail(
  facts: Facts,
  failing: readonly Path[],
  closed: readonly MachineReport[],
): Finding {
  const ends = [...new Set(failing.flatMap(({ from, to }) => [from, to]))].sort();
  const shared = ends.filter((name) => failing.every(({ from, to }) => [from, to].includes(name)));
  const [first, second] = shared;
  const list = failing.map(({ from, to }) => `${from} to ${to}`).join(', ');
  const place = second ? `the link between ${first} and ${second}` : first;
  const problem = place
    ? `All failing paths meet at ${place}: ${list}.`
    : `Paths fail on several links: ${list}.`;
  const kinds = Object.entries(FAULTS).flatMap(([kind, words]) =>
    failing.some(({ fault }) => fault === kind) ? words : [],
  );
  const where = second ? `between ${first} and ${second}` : `of ${first ?? ends.join(', ')}`;
  const names = closed.map(({ name }) => name).join(', ');
  const leader = statusOf(facts, leaderOf(facts) ?? '');
  // It then stands for the error that the leader does not answer.
  const hidesLeader = leader?.state === 'unknown' && shared.includes(leader.name);
  return {
    id: 'services.path-fails',
    severity: hidesLeader ? 'error' : 'warning',
    member: null,
    subject: shared.join(' and ') || 'several links',
    problem: [problem, ...kinds.map(({ text }) => text)].join(' '),
    impact: `${names && `The ports for clients are closed on ${names} until the path works again, so that drivers try another machine. `}Replication and a failover may need these paths.`,
    remedy: kinds.map(({ advice }): Step => step(`${advice} (the network ${where}).`)),
  };
}

function portsClosed(name: string, why: string): Finding {
  return {
    id: 'services.ports-closed',
    severity: 'warning',
    member: name,
    problem: `The ports for clients are closed: ${why}.`,
    impact:
      'Drivers try another machine, and a client that names only this one cannot connect. The ports open by themselves when the route works again.',
    remedy: [
      step(`Read on ${name} why HAProxy has no primary`, sudo(logCommand('tenure-haproxy'))),
    ],
  };
}
