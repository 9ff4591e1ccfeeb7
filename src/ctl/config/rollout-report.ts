/** Reports where a stored change of `/config` applies, and what is left to do. Pure. */
import { slotName } from '../../core/model/names.ts';
import { byMembers, changes, type MemberChecks } from '../../peers/config-checks.ts';
import type { State } from '../../peers/member-status.ts';
import type { ConfigChange } from '../../protocol/config-check.ts';
import type { MachineProgress } from '../../protocol/machine-services.ts';
import { NOT_APPLIED_YET } from '../../protocol/problem-texts.ts';

/** The keys under `tenure` that tenure-machine acts on. */
const MACHINE_KEYS = [
  'backup',
  'pgbouncer',
  'pools',
  'log_connections',
  'client_networks',
  'dns_names',
];

export interface Rollout {
  readonly change: ConfigChange;
  readonly checks: MemberChecks;
  /** The command has warned of the change itself, as of a misspelt key. */
  readonly warned?: boolean;
  readonly revision: number;
  readonly members: readonly {
    readonly name: string;
    /** A string is the reason why the member did not answer. Null: it runs Patroni. */
    readonly state: State | string | null;
  }[];
  /** Null: the command does not run on a machine of `init` or `join`. */
  readonly machines: readonly MachineProgress[] | null;
  /** The members' slots that the leader retains. Without `machines`, they show which members are absent. */
  readonly slots: readonly string[];
}

function concernedMachines({ change, machines }: Rollout): readonly MachineProgress[] {
  const concerns =
    changes(change, 'postgresql', 'pg_hba') ||
    MACHINE_KEYS.some((key) => changes(change, 'tenure', key));
  return concerns ? (machines ?? []) : [];
}

/** The members and machines that answer, but have not applied the change. */
export function awaited(rollout: Rollout): string[] {
  const { members, revision } = rollout;
  const daemons = members.filter(
    ({ state }) =>
      state !== null &&
      typeof state !== 'string' &&
      (state.tenure?.config_revision ?? 0) < revision,
  );
  const services = concernedMachines(rollout).filter(
    ({ status }) =>
      status.known &&
      status.value.configRevision !== undefined &&
      (status.value.configRevision < revision ||
        status.value.problems.some((one) => one.endsWith(NOT_APPLIED_YET))),
  );
  return [...daemons, ...services].map(({ name }) => name);
}

/** The awaited members that should have the change by now. One whose PostgreSQL is down applies it at its start. */
export function overdue(rollout: Rollout): string[] {
  const down = rollout.members.filter(
    ({ state }) =>
      state !== null && typeof state !== 'string' && !/^(running|unknown)$/.test(state.state ?? ''),
  );
  return [...new Set(awaited(rollout))].filter((name) => !down.some((one) => one.name === name));
}

export function rolloutLines(rollout: Rollout): { applied: string[]; remarks: string[] } {
  const { members, machines, slots, change } = rollout;
  const late = awaited(rollout);
  const away =
    machines?.map(({ name }) => name).filter((name) => !members.some((one) => one.name === name)) ??
    slots.filter((slot) => !members.some(({ name }) => slotName(name) === slot));
  const remarks = [
    ...members.flatMap(({ name, state }) => {
      const texts = late.includes(name)
        ? ['has not applied the change yet; see tenurectl why']
        : daemonRemarks(state);
      const answers = state !== null && typeof state !== 'string';
      return [
        ...texts,
        ...(answers ? [...checkRemarks(rollout, name), ...machineRemarks(rollout, name)] : []),
      ].map((text) => [name, text] as const);
    }),
    ...away.map(
      (name) =>
        [
          name,
          'is off, so the change was not checked there; it applies when the member returns',
        ] as const,
    ),
  ];
  const done = members.filter(({ name }) => !remarks.some(([one]) => one === name));
  const unasked =
    machines === null &&
    MACHINE_KEYS.some((key) => key !== 'backup' && changes(change, 'tenure', key));
  if (unasked)
    for (const { name } of done.splice(0))
      remarks.push([
        name,
        'tenure-machine applies the change; run tenurectl member list on a machine to see its problems',
      ]);
  const doubtful = done.filter(({ name }) => hasWarning(rollout, name));
  const clean = done.filter((member) => !doubtful.includes(member));
  for (const { name } of doubtful)
    remarks.push([name, 'has the change, but it may not work as meant; see the warnings above']);
  return {
    applied: clean.length > 0 ? [`Applied on ${clean.map(({ name }) => name).join(', ')}`] : [],
    remarks: byMembers(remarks),
  };
}

function hasWarning({ checks, warned }: Rollout, name: string): boolean {
  const check = checks.get(name);
  return warned === true || (typeof check === 'object' && check.warnings.length > 0);
}

function daemonRemarks(state: State | string | null): string[] {
  if (state === null) return ['runs Patroni, which applies the change unchecked within loop_wait'];
  if (typeof state === 'string')
    return [`does not answer (${state}); the change applies when the member returns`];
  if (state.state === 'unknown')
    return [
      'PostgreSQL is slow or does not answer, so the change is not confirmed; see tenurectl why',
    ];
  if (state.state !== 'running')
    return ['PostgreSQL is not running; the change applies when it starts'];
  const pending = Object.keys(state.pending_restart_reason ?? {}).join(', ') || 'some settings';
  return state.pending_restart
    ? [`a restart is needed for ${pending}; run tenurectl restart --rolling --pending`]
    : [];
}

function checkRemarks({ checks }: Rollout, name: string): string[] {
  const check = checks.get(name);
  if (check === undefined) return [];
  if (typeof check === 'string') return ['its own file may override the change'];
  return [
    ...check.overrides.map(({ key, by }) => `${key} is overridden by ${by}`),
    ...check.rejected,
    ...check.problems,
  ];
}

function machineRemarks(rollout: Rollout, name: string): readonly string[] {
  const machine = concernedMachines(rollout).find((one) => one.name === name);
  if (machine === undefined) return [];
  if (!machine.status.known)
    return ['tenure-machine does not answer; it applies its part of the change when it runs'];
  const { problems, poolRemarks = [] } = machine.status.value;
  return changes(rollout.change, 'tenure', 'pools') ? [...problems, ...poolRemarks] : problems;
}
