/** Which services a rolling restart renews besides PostgreSQL, and in which order. Pure. */
import { isDrained } from '../../../core/model/drain.ts';
import { liveMember, whyUnready } from '../../../procedures/members.ts';
import {
  type MachineReport,
  type RunningService,
  SERVICE_TITLES,
  type ServiceName,
} from '../../../protocol/machine-services.ts';
import { othersServeReads } from '../reads.ts';
import type { Facts, Renewal, State, Turn } from './model.ts';
import { isLeftOut } from './order.ts';

type Observed = Pick<Facts, 'cluster' | 'machines'>;
type Target = { readonly name: string; readonly service: ServiceName };

export const titleOf = ({ name, service }: Target): string =>
  `${SERVICE_TITLES[service]} on ${name}`;

/** An unchanged PgBouncer keeps running, because its restart would disconnect the clients that it holds. */
export function renewalsOf(machines: readonly MachineReport[], pendingOnly: boolean): Renewal[] {
  return machines.flatMap(({ name, services }) =>
    services
      .filter(
        ({ service, outdated }) => outdated !== null || !(pendingOnly || service === 'pgbouncer'),
      )
      .map(({ service, instance, outdated }) => ({
        name,
        service,
        instance,
        reason: outdated ?? 'requested',
      })),
  );
}

const machineOf = ({ machines }: Observed, name: string): MachineReport | undefined =>
  machines?.find((one) => one.name === name);

function running(facts: Observed, { name, service }: Target): RunningService | undefined {
  return machineOf(facts, name)?.services.find((one) => one.service === service);
}

export function isRenewed(
  facts: Observed,
  renewal: Target & { readonly instance: string },
): boolean {
  return running(facts, renewal)?.instance !== renewal.instance;
}

/**
 * What must come back before anything else is restarted; null: nothing. A service that was not ready at the start
 * does not hold up its own restart.
 */
export function awaitedService(facts: Observed, { renewals = [], turn }: State): string | null {
  for (const renewal of renewals) {
    const { name, service } = renewal;
    const machine = machineOf(facts, name);
    if (machine === undefined || service === 'haproxy-sessions') continue;
    const drained = isDrained(facts.cluster.view, name);
    if (machine.error !== undefined && drained && turn?.name !== name) continue;
    if (machine.error !== undefined) return `tenure-machine on ${name} does not answer`;
    if (isRenewed(facts, renewal) && !running(facts, renewal)?.ready)
      return `${titleOf(renewal)} is not ready`;
  }
  return null;
}

/**
 * A daemon restarts while its member is a standby without reads, where possible. HAProxy is reloaded before the
 * switchover, which closes the primary's sessions anyway, so that clients reconnect only once.
 * @param postgres the next restart of PostgreSQL, or the switchover
 * @returns the renewal that precedes it
 */
export function nextRenewal(facts: Observed, state: State, postgres: Turn | null): Turn | null {
  const { cluster, machines = [] } = facts;
  const leader = cluster.leader?.name ?? '';
  const isNow = ({ name, service }: Renewal): boolean => {
    // A standby's machine is finished before the next machine begins.
    if (postgres?.kind === 'restart' && ![name, leader].includes(postgres.name)) return false;
    if (service !== 'daemon') return service !== 'haproxy-sessions';
    // The restart would interrupt the clone of a member that is not waited for.
    if (liveMember(cluster, name)?.live.tenure?.job?.outcome === null) return false;
    if (postgres === null) return true;
    return postgres.kind === 'switchover' ? name !== leader : name === postgres.name;
  };
  const due = (state.renewals ?? [])
    .filter((one) => !isRenewed(facts, one) && isNow(one))
    .sort((a, b) => Number(a.name === leader) - Number(b.name === leader));
  const sessions = renewalsOf(machines, true).filter((one) => one.service === 'haproxy-sessions');
  const next = due[0] ?? (postgres === null ? sessions[0] : undefined);
  if (next === undefined) return null;
  const { name, service, instance, reason } = next;
  const servesReads =
    name !== leader &&
    whyUnready(cluster, name) === null &&
    !liveMember(cluster, name)?.tags.noloadbalance;
  const withdraws = service === 'daemon' && servesReads && othersServeReads(cluster, name);
  return {
    kind: 'renew',
    name,
    service,
    leader,
    startedAt: instance,
    reasons: [reason],
    withdraws,
    lowers: false,
  };
}

/** The members whose sessions or backup the renewal can end. */
export function affectedByRenewal({ cluster }: Pick<Facts, 'cluster'>, turn: Turn): string[] {
  const { name, service, leader } = turn;
  const names = cluster.members.map((one) => one.name).filter((one) => !isLeftOut(cluster, one));
  if (service === 'haproxy-sessions') return names;
  if (service === 'pgbouncer') return [leader];
  return names.filter((one) => service === 'daemon' && one === name);
}

/** The services that are known not to run the installed files. */
export function outdatedServices({ machines = [] }: Observed): string[] {
  return renewalsOf(machines, true).map((one) => `${titleOf(one)} needs a restart (${one.reason})`);
}

export function uncheckedMachines(machines: readonly MachineReport[]): string[] {
  return machines.flatMap(({ name, error }) =>
    error === undefined ? [] : `the services of ${name} are left out: ${error}`,
  );
}
