/** Whether the services that `init` and `join` set up are running, with the installed files. */

import {
  logCommand,
  type ServiceAction,
  serviceCommand,
  sudo,
} from '../../base/system-commands.ts';
import {
  type MachineHealth,
  type MachineReport,
  SERVICE_TITLES,
  SERVICE_UNITS,
} from '../../protocol/machine-services.ts';
import { type Facts, type Finding, need, type Results, statusOf, step } from '../facts.ts';
import { type FindingKinds, RESTART_PENDING } from '../finding-kind.ts';
import { shell, tenurectl } from '../remedies.ts';
import { checkPaths } from './paths.ts';

export const SERVICES_FINDINGS: FindingKinds = {
  'services.disabled': { causedBy: 'machine-away' },
  'services.haproxy-rules': {},
  'services.outdated': { openStep: RESTART_PENDING },
  'services.path-fails': { cluster: true },
  'services.ports-closed': { causedBy: 'machine-away' },
  'services.stopped': { causedBy: 'machine-away' },
};

const IMPACTS: Readonly<Record<keyof typeof SERVICE_UNITS, string>> = {
  machine:
    "This machine's certificates are not renewed, its files do not follow changes of the cluster, and its other services are not checked.",
  etcd: "This machine does not count toward etcd's quorum.",
  haproxy: "Clients cannot connect through this machine's HAProxy or PgBouncer.",
  pgbouncer: "Clients cannot connect through this machine's PgBouncer.",
  daemon: 'This member cannot be the primary.',
};

export function* checkServices(facts: Facts): Results {
  const machines = facts.services && (yield* need(null, facts.services));
  const restart = step(
    'Restart them, one machine at a time',
    tenurectl(facts, 'restart', [], ['--rolling', '--pending']),
  );
  for (const machine of machines ?? []) yield* checkStopped(facts, machine);
  yield* checkPaths(facts, machines ?? []);
  for (const { name, services, error, health } of machines ?? []) {
    if (health?.disabledUnits?.length) yield disabled(name, health.disabledUnits);
    if (health?.haproxyRules) yield earlierRules(facts, name, health.haproxyRules);
    else if (health?.haproxyWithoutLua) yield plainRules(facts, name);
    const pending = services.flatMap(({ service, outdated }) =>
      outdated === null ? [] : `${SERVICE_TITLES[service]} (${outdated})`,
    );
    if (error !== undefined) yield { member: name, reason: error };
    if (pending.length > 0)
      yield {
        id: 'services.outdated',
        severity: 'warning',
        member: name,
        problem: `A restart is pending for ${pending.join(', ')}.`,
        impact: 'Updates, including security fixes, are not in effect in these processes.',
        remedy: [restart],
      };
  }
}

function disabled(name: string, units: readonly string[]): Finding {
  return {
    id: 'services.disabled',
    severity: 'warning',
    member: name,
    problem: `systemd would not start ${units.join(', ')} at boot.`,
    impact: `After a reboot, ${name} stays out of service until somebody starts its services.`,
    remedy: [step(`Run on ${name}`, sudo(serviceCommand('enable', shell(...units))))],
  };
}

function earlierRules(
  facts: Facts,
  name: string,
  { file, why }: NonNullable<MachineHealth['haproxyRules']>,
): Finding {
  return {
    id: 'services.haproxy-rules',
    severity: 'warning',
    member: name,
    problem: `${file} cannot be updated to this release's rules: ${why}.`,
    impact:
      "This machine's HAProxy keeps earlier rules, with which clients can fail or hang when a server is lost.",
    remedy: [
      step(
        `Correct that in ${file} on ${name}. tenure-machine then updates the file, and keeps your other edits.`,
      ),
      step('Load the new rules', tenurectl(facts, 'restart', [], ['--rolling', '--pending'])),
    ],
  };
}

function plainRules(facts: Facts, name: string): Finding {
  return {
    id: 'services.haproxy-rules',
    severity: 'warning',
    member: name,
    problem: 'HAProxy was built without Lua, so it runs with plain health checks.',
    impact:
      'It holds no connections, so logins fail while the primary moves. A replaced primary gets clients until it fails its checks, and a restart of the daemon closes sessions.',
    remedy: [
      step(`Install an HAProxy on ${name} for which haproxy -vv shows +LUA.`),
      step('Load it', tenurectl(facts, 'restart', [], ['--rolling', '--pending'])),
    ],
  };
}

function* checkStopped(facts: Facts, { name, address, health, error }: MachineReport): Results {
  const stopped = (
    service: keyof typeof SERVICE_UNITS,
    state: string,
    action: ServiceAction,
  ): Finding => {
    const unit = SERVICE_UNITS[service];
    return {
      id: 'services.stopped',
      severity: 'warning',
      member: name,
      subject: unit,
      problem: `The service ${unit} ${state}.`,
      impact: IMPACTS[service],
      remedy: [
        step(`Run on ${name}`, sudo(serviceCommand(action, unit))),
        step(`If that does not help, ${sudo(logCommand(unit))} shows the cause.`),
      ],
    };
  };
  for (const { service, frozen } of health?.stopped ?? [])
    yield frozen
      ? stopped(service, 'is suspended by a signal', 'kill -s CONT')
      : stopped(service, 'is not running', 'start');
  // A service that rejects or presents a certificate is running.
  if (error !== undefined && !error.includes('certificate') && !seemsOff(facts, name, address))
    yield stopped('machine', 'does not answer', 'restart');
}

/** Another check reports such a machine, as a member or a voter that is down. */
function seemsOff(facts: Facts, name: string, address: string): boolean {
  const member = statusOf(facts, name);
  if (member !== undefined) return member.state === 'unknown';
  const voters = facts.status.known ? facts.status.value.etcd.voters : undefined;
  return voters?.some(({ host, healthy }) => host === address && healthy === false) ?? false;
}
