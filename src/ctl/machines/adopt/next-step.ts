/**
 * The steps of an adoption and of its rollback. Pure. Both pause the manager that is in charge, let the machines change
 * their daemons, and resume the other manager only when it has the primary, or has every machine.
 */
import type { Adoption, Daemon } from '../../../machines/adoption/record.ts';
import type { Report } from '../../../machines/adoption/report.ts';
import type { Step } from '../../../procedures/procedure.ts';
import { COMMANDS, nameOf } from './plan-text.ts';

export interface Facts {
  readonly product: 'Patroni' | 'Tenure';
  readonly adoption: Adoption;
  /** The database machines. Null: its tenure-machine does not answer. */
  readonly machines: readonly { readonly name: string; readonly report: Report | null }[];
  /** The new daemons' `/config` has `pause`. */
  readonly paused: boolean;
  /** Both managers use the same keys, and so the same pause. */
  readonly sharedKeys: boolean;
}

/** What this run has done. Another run may do it again. */
export interface State {
  readonly pausedFormer?: boolean;
  readonly abortedFor?: string;
  /** The member that must lead before a rollback. */
  readonly candidate?: string | undefined;
  readonly startedPrimary?: boolean;
}

export type Action =
  | { readonly do: 'pauseFormer' | 'pauseNew' | 'abort' | 'cancel' | 'resumeNew' | 'resumeFormer' }
  | { readonly do: 'switch' | 'return' | 'switchover' | 'startPrimary'; readonly primary: string };

type Next = Step<State, Action>;

const act = (why: string, action: Action, state?: State): Next => ({
  kind: 'act',
  why,
  action,
  ...(state && { state }),
});
const wait = (why: string): Next => ({ kind: 'wait', why: `Waiting ${why}` });

export function leadingMachine({ machines }: Facts, daemon: Daemon): string | undefined {
  return machines.find(({ report }) => report?.daemon === daemon && report.health?.leads)?.name;
}

/** Why the daemons cannot be replaced now. */
export function unreadiness(facts: Facts): string[] {
  const problems = facts.machines.flatMap(({ name, report }) => {
    if (report === null) return `tenure-machine on ${name} does not answer`;
    if (report.health === null) return `${nameOf(facts)} on ${name} does not answer`;
    if (report.obstacle !== null) return `on ${name}, ${report.obstacle}`;
    return report.health.leads || report.streams ? [] : `${name} does not stream`;
  });
  return leadingMachine(facts, 'former') ? problems : ['the cluster has no leader', ...problems];
}

export function nextOfAdoption(facts: Facts, state: State): Next {
  const { phase } = facts.adoption;
  if (state.abortedFor !== undefined) {
    const why = `${state.abortedFor}. No daemon was replaced, and automatic failover is on. To try again, run: ${COMMANDS.continue}`;
    return { kind: 'stop', why, abandoned: true };
  }
  if (phase === 'joining' || phase === 'pausing') return beforeSwitch(facts, state);
  if (phase === 'switching')
    return awaitDaemons(facts, 'new') ?? act('Turning automatic failover on', { do: 'resumeNew' });
  if (phase === 'adopted') return awaitHealth(facts, 'new');
  return {
    kind: 'stop',
    why: `the adoption was rolled back; run ${COMMANDS.rollback} on each machine`,
    abandoned: true,
  };
}

function beforeSwitch(facts: Facts, state: State): Next {
  const [problem] = unreadiness(facts);
  // Patroni does not fail over while it is paused.
  if (problem !== undefined)
    return act(`Resuming ${nameOf(facts)}`, { do: 'abort' }, { abortedFor: problem });
  if (!state.pausedFormer)
    return act(`Pausing ${nameOf(facts)}`, { do: 'pauseFormer' }, { pausedFormer: true });
  const primary = leadingMachine(facts, 'former') ?? '';
  return awaitPause(facts, 'former') ?? act('Replacing the daemons', { do: 'switch', primary });
}

export function nextOfRollback(facts: Facts, state: State): Next {
  const { phase, order } = facts.adoption;
  if (phase === 'joining') return act('Cancelling the adoption', { do: 'cancel' });
  if (phase === 'pausing') return act(`Resuming ${nameOf(facts)}`, { do: 'abort' });
  if (phase === 'returned') return awaitHealth(facts, 'former');
  if (phase === 'finished')
    return { kind: 'stop', why: 'the adoption is finished', abandoned: true };
  if (state.candidate !== undefined)
    return act(
      `Switching over to ${state.candidate}`,
      { do: 'switchover', primary: state.candidate },
      {},
    );
  if (phase === 'adopted' && !facts.paused) {
    const settled = awaitHealth(facts, 'new');
    if (settled.kind !== 'done' && !isComplete(facts)) return settled;
  }
  if (!facts.paused && !(phase === 'returning' && facts.sharedKeys))
    return act('Pausing Tenure', { do: 'pauseNew' });
  const last = order.at(-1) ?? '';
  if (phase !== 'returning') {
    const primary = leadingMachine(facts, 'new') ?? (phase === 'switching' ? last : undefined);
    if (primary === undefined)
      return wait('for a leader; tenurectl resume lets the members elect one');
    return awaitPause(facts, 'new') ?? act('Replacing the daemons', { do: 'return', primary });
  }
  // Patroni's /sync is outdated, so it could elect a standby that lacks commits.
  const startsPrimary =
    facts.product === 'Patroni' && !leadingMachine(facts, 'former') && !state.startedPrimary;
  return (
    awaitDaemons(facts, 'former') ??
    (startsPrimary
      ? act(
          `Starting PostgreSQL on ${last}`,
          { do: 'startPrimary', primary: last },
          { startedPrimary: true },
        )
      : act('Turning automatic failover on', { do: 'resumeFormer' }))
  );
}

/** What a machine knows if it finds no phase. `paused` and `hasLeader` are those of the former store. */
export interface WithoutPhase {
  readonly sharedKeys: boolean;
  readonly etcdAnswers: boolean;
  readonly managesThisMember: boolean;
  readonly paused: boolean;
  readonly hasLeader: boolean;
}

/**
 * Whether a machine may go back alone. Tenure's own etcd loses its quorum as the machines go back, and the former store
 * then shows who is in charge. Shared keys show nothing of the kind: their leader and their pause may be Tenure's.
 */
export function formerIsInCharge(found: WithoutPhase): boolean {
  if (found.sharedKeys) return found.etcdAnswers && found.managesThisMember;
  return !found.paused && (found.managesThisMember || found.hasLeader);
}

/** After a switchover, the former primary must run again before the pause. */
function isComplete(facts: Facts): boolean {
  return (
    leadingMachine(facts, 'new') !== undefined &&
    facts.machines.every(({ report }) => report?.health?.role !== 'not running')
  );
}

/** A daemon that does not answer reads the pause before it can take the leader key. */
function awaitPause({ machines }: Facts, daemon: Daemon): Next | null {
  const late = machines.some(
    ({ report }) => report?.daemon === daemon && report.health?.paused === false,
  );
  return late ? wait('until every member has seen the pause') : null;
}

/** Null: `to` may elect. The other manager is paused, and is known to run no primary. */
function awaitDaemons(facts: Facts, to: Daemon): Next | null {
  const {
    machines,
    adoption: { order, done },
  } = facts;
  if (done.includes(leadingMachine(facts, to) ?? '')) return null;
  const pending = order
    .flatMap((name) => machines.filter((one) => one.name === name))
    .filter(({ name, report }) => !done.includes(name) || !report?.health);
  const next = pending.find(({ report }) => report !== null) ?? pending.at(-1);
  if (next?.report)
    return wait([`for the daemon of ${next.name}`, ...next.report.problems].join('; '));
  if (next !== undefined) {
    const ctl = to === 'former' && facts.product === 'Patroni' ? 'patronictl' : 'tenurectl';
    return wait(
      `for ${next.name}, which does not answer; automatic failover is off. Start that machine, or make sure that it is off and run ${ctl} failover`,
    );
  }
  const primary = machines.find(({ report }) => report?.health?.role === 'primary');
  return primary === undefined ? null : wait(`until ${primary.name} has the leader key`);
}

function awaitHealth(facts: Facts, daemon: Daemon): Next {
  const manager = daemon === 'new' ? 'Tenure' : nameOf(facts);
  // A cancelled adoption has changed no daemon.
  if (facts.adoption.order.length === 0)
    return { kind: 'done', why: `${manager} still manages the cluster` };
  const leader = leadingMachine(facts, daemon);
  if (leader === undefined) return wait('for a leader');
  for (const { name, report } of facts.machines) {
    if (report === null) continue;
    if (report.daemon !== daemon || report.health?.paused !== false)
      return wait(`until ${name} has resumed`);
    if (name !== leader && !report.streams) return wait(`until ${name} streams`);
  }
  const off = facts.machines.filter(({ report }) => report === null).map(({ name }) => name);
  const except = off.length > 0 ? `. No answer came from ${off.join(', ')}` : '';
  return {
    kind: 'done',
    why: `${manager} manages the cluster, and ${leader} is the primary${except}`,
  };
}
