/** The checks and the plan of `tenurectl rotate`, and what the operator is told afterwards. Pure. */
import { LEAST_TTL_SECONDS } from '../../../machines/etcd/restart-rules.ts';
import type { Layout } from '../../../machines/layout.ts';
import { rejoinAdvice } from '../../../machines/rotation/missed.ts';
import { COMMANDS, type Mode, unfinished } from '../../../machines/rotation/record.ts';
import type { Plan } from '../../../procedures/procedure.ts';
import type { Facts } from './facts.ts';
import { isLockedOut, removedHolderProblem, type State } from './next-step.ts';

export interface Setting {
  readonly layout: Pick<Layout, 'caCert' | 'passwords'>;
  /** The roles whose passwords Tenure made. */
  readonly roles: readonly string[];
  readonly superuser: string;
  /** Wall-clock ms. */
  readonly now: number;
}

export function planOf(mode: Mode, facts: Facts, setting: Setting): Plan<State> {
  const { rotation, machines } = facts;
  const phase = rotation?.authority?.phase;
  const continues = mode === 'finish' || unfinished(rotation) === mode;
  const ids = machines.map(({ report }) => (report !== 'off' && 'id' in report ? report.id : 0));
  const last = rotation?.id ?? 0;
  const state = {
    id: continues ? last : Math.max(setting.now, Math.max(last, ...ids) + 1),
    lockedOut: machines.filter(isLockedOut).map(({ name }) => name),
  };
  const problems = problemsOf(mode, facts);
  if (mode === 'finish' && phase === 'done')
    return {
      state: { ...state, finished: true },
      problems,
      lines: ['An earlier run has completed this step; nothing is replaced again.'],
    };
  const steps = mode === 'finish' ? finishLines(setting) : startLines(mode, facts, setting);
  return {
    state,
    problems,
    lines: [
      ...steps,
      ...etcdLines(mode, facts),
      ...haproxyLines(mode, facts),
      ...offLines(mode, facts),
      ...siteLines(mode, facts),
    ],
  };
}

function problemsOf(mode: Mode, facts: Facts): string[] {
  const { rotation, machines, obstacles } = facts;
  const begun = unfinished(rotation);
  if (begun !== null && begun !== mode)
    return [`a rotation was interrupted; continue it first with ${COMMANDS[begun]}`];
  if (mode === 'finish' && rotation?.authority === undefined)
    return [`there is no new CA to change to; run ${COMMANDS.all} first`];
  const exposed = mode === 'finish' ? removedHolderProblem(facts) : null;
  return [
    ...obstacles,
    ...(facts.shortTtl && keepsQuorum(mode, facts) === false
      ? [
          `etcd must restart and has no voter to spare; first raise ttl to ${LEAST_TTL_SECONDS} or more`,
        ]
      : []),
    ...(exposed === null ? [] : [exposed]),
    ...machines.flatMap(({ name, report }) => {
      if (report === 'off') return [];
      return ('error' in report ? [report.error] : report.obstacles).map(
        (one) => `${name}: ${one}`,
      );
    }),
  ];
}

function startLines(mode: Mode, facts: Facts, { layout, roles, superuser }: Setting): string[] {
  return [
    `Replaces the password of the REST API, and those of the roles ${roles.join(', ')}.`,
    'The network sessions of these roles end. PostgreSQL and the replication between the members keep running.',
    roles.includes(superuser)
      ? `Applications that log in as ${superuser} need the new password at once. It will be in ${layout.passwords}.`
      : `The password of ${superuser} stays, because Tenure did not make it.`,
    `${facts.otherSite ? 'Any other client' : 'A standby cluster or another client'} that uses these roles needs their new passwords.`,
    ...standbyLines(facts),
    ...(mode === 'all'
      ? [`Creates a new CA. The present one stays valid until ${COMMANDS.finish}.`]
      : []),
    ...(mode === 'all' && facts.rotation?.authority?.phase === 'open'
      ? [
          `Discards the new CA of the last rotation, so applications that have it need ${layout.caCert} again. ${COMMANDS.passwords} keeps that CA.`,
        ]
      : []),
    'Revokes all join tokens.',
  ];
}

function standbyLines({
  lateStandbys,
  archiveStandbys = [],
  stoppedServers = [],
}: Facts): string[] {
  const until = 'accepts the previous passwords until it replays the change';
  return [
    ...lateStandbys.map((name) => `${name} replays WAL late, and ${until}.`),
    ...archiveStandbys.map((name) => `${name} has the tag nostream, and ${until}.`),
    ...stoppedServers.map(
      (name) =>
        `PostgreSQL does not run on ${name}. It gets the new passwords with a clone, or when it replays the change.`,
    ),
  ];
}

function finishLines({ layout }: Setting): string[] {
  return [
    'Gives every machine a new key, with a certificate of the new CA, and removes the previous CA.',
    `Applications that lack the present ${layout.caCert} can then open no verified connection. Open ones stay.`,
    'Revokes all join tokens.',
  ];
}

export function siteLines(mode: Mode, { otherSite }: Facts): string[] {
  if (otherSite === undefined) return [];
  const { name, follows } = otherSite;
  if (follows !== null) return [`The site ${name} follows by itself, and keeps its own CA.`];
  const limit = ` If it has not heard of the new CA before ${COMMANDS.finish}, it needs tenurectl rejoin-site with a join token, and as a former primary site it does not stop by itself.`;
  return [
    `The site ${name} does not answer, and follows when it returns.${mode === 'passwords' ? '' : limit}`,
  ];
}

/** Null: etcd is not restarted. */
function keepsQuorum(mode: Mode, { machines }: Facts): boolean | null {
  const voters = machines.filter(({ voter }) => voter);
  if (mode === 'passwords' || voters.length === 0) return null;
  const running = voters.filter(({ report }) => report !== 'off');
  return 2 * (running.length - 1) > voters.length;
}

function etcdLines(mode: Mode, facts: Facts): string[] {
  const keeps = keepsQuorum(mode, facts);
  if (keeps === null) return [];
  return keeps
    ? ['Restarts etcd on one machine at a time, which keeps its quorum.']
    : [
        'Restarts etcd, which has no voter to spare. For some seconds, the primary serves but no failover is possible.',
      ];
}

function haproxyLines(mode: Mode, { machines }: Facts): string[] {
  const names = machines.flatMap(({ name, report }) =>
    report !== 'off' && 'id' in report && report.reloadsHaproxy ? name : [],
  );
  if (mode === 'passwords' || names.length === 0) return [];
  return [`Reloads HAProxy on ${names.join(', ')}, which closes its sessions.`];
}

/** The machines that have missed a change of the CA, or will miss this one. */
export function lockedOutBy(mode: Mode, { machines, rotation }: Facts): string[] {
  const hasChanged = (rotation?.authority?.phase ?? 'open') !== 'open';
  return mode === 'finish' || hasChanged
    ? machines.filter(isLockedOut).map(({ name }) => name)
    : [];
}

export function offLines(
  mode: Mode,
  facts: Facts,
  lockedOut: readonly string[] = lockedOutBy(mode, facts),
): string[] {
  return facts.machines
    .filter(({ report }) => report === 'off')
    .map(({ name, witness }) => {
      if (lockedOut.includes(name))
        return `${name} is off and lacks the new CA, so it cannot return: ${rejoinAdvice(name)}.`;
      const limit =
        mode === 'all' ? ` before ${COMMANDS.finish}, and must otherwise join again` : '';
      const meanwhile =
        mode === 'finish' || witness ? '' : ' Until it has, it accepts the previous passwords.';
      return `${name} is off. It catches up if it returns${limit}.${meanwhile}`;
    });
}
