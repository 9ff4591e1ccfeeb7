/** The next step of `tenurectl rotate`. Pure. A phase ends when every running machine has put it into force. */
import * as z from 'zod';
import {
  type Authority,
  COMMANDS,
  type Mode,
  positionOf,
  type Rotation,
} from '../../../machines/rotation/record.ts';
import type { Step } from '../../../procedures/procedure.ts';
import { type Facts, hasFollowed, type MachineFacts } from './facts.ts';

export const stateSchema = z.object({
  id: z.int(),
  /** The machines that the confirmed plan of `--finish` locks out. */
  lockedOut: z.array(z.string()),
  /** An earlier `--finish` has left nothing to do. */
  finished: z.boolean().optional(),
});

export type State = z.infer<typeof stateSchema>;

export type Change =
  | { readonly kind: 'begin'; readonly id: number; readonly passwordsOnly: boolean }
  | { readonly kind: 'create' }
  | { readonly kind: 'passwords'; readonly phase: Rotation['passwords'] }
  | { readonly kind: 'authority'; readonly phase: Authority['phase'] };

export type Action =
  /** It has no effect unless the registry still has this `basis`. */
  | (Change & { readonly basis: string })
  | { readonly kind: 'restart-etcd'; readonly address: string; readonly off: string[] }
  | { readonly kind: 'check-logins' };

type Next = Step<State, Action>;
type Advance = readonly [why: string, change: Change];

const AFTER_PASSWORDS: Readonly<Record<Exclude<Rotation['passwords'], 'done'>, Advance>> = {
  prepare: ['Sending the new secrets to the machines', { kind: 'create' }],
  accept: ['Changing the passwords', { kind: 'passwords', phase: 'use' }],
  use: [
    "Ending the previous API password and the sessions of Tenure's roles",
    { kind: 'passwords', phase: 'retire' },
  ],
  retire: ['The new passwords are in force', { kind: 'passwords', phase: 'done' }],
};

const CHECK_LOGINS: Next = {
  kind: 'act',
  why: 'Trying the previous and the new passwords on every machine',
  action: { kind: 'check-logins' },
};

const AFTER_AUTHORITY: Readonly<Record<Exclude<Authority['phase'], 'done'>, Advance>> = {
  open: [
    'Changing to new keys, with certificates of the new CA',
    { kind: 'authority', phase: 'switch' },
  ],
  switch: ['Removing the previous CA', { kind: 'authority', phase: 'retire' }],
  retire: ['The new certificates work', { kind: 'authority', phase: 'done' }],
};

export function basisOf(
  rotation: Rotation | undefined,
  machines: readonly { name: string }[],
): string {
  return JSON.stringify([rotation && positionOf(rotation), machines.map(({ name }) => name)]);
}

export function removedHolderProblem({ removedHolders }: Facts): string | null {
  if (removedHolders.length === 0) return null;
  return `${removedHolders.join(', ')} got the new CA's credentials or the new passwords before the removal; run ${COMMANDS.all} again first`;
}

export function nextStep(mode: Mode, facts: Facts, state: State): Next {
  const { rotation, machines } = facts;
  const act = ([why, change]: Advance): Next => ({
    kind: 'act',
    why,
    action: { ...change, basis: basisOf(rotation, machines) },
  });
  if (mode !== 'finish' && (rotation?.id ?? 0) < state.id)
    return act([
      'Preparing the machines',
      { kind: 'begin', id: state.id, passwordsOnly: mode === 'passwords' },
    ]);
  if (rotation?.id !== state.id)
    return {
      kind: 'stop',
      abandoned: true,
      why: `etcd no longer has this rotation; run ${COMMANDS.all}`,
    };
  if (mode !== 'finish') {
    const { passwords } = rotation;
    if (passwords === 'done') return conclusion(mode, facts);
    const isUnchecked = passwords === 'retire' && facts.logins === undefined;
    return (
      awaited(mode, facts, rotation) ??
      (isUnchecked ? CHECK_LOGINS : act(AFTER_PASSWORDS[passwords]))
    );
  }
  const phase = rotation.authority?.phase ?? 'done';
  if (phase === 'done')
    return {
      kind: 'done',
      why: state.finished
        ? `an earlier run has changed to the new CA, and this one replaced nothing; to replace it again, run ${COMMANDS.all}`
        : `the machines' keys and the CA are replaced${exceptOn(machines.flatMap(({ name, report }) => (report === 'off' ? name : [])))}`,
    };
  const refusal = phase === 'open' ? whyNotSwitch(facts, state) : null;
  if (refusal !== null) return { kind: 'stop', abandoned: true, why: refusal };
  return awaited(mode, facts, rotation) ?? act(AFTER_AUTHORITY[phase]);
}

function exceptOn(names: readonly string[]): string {
  return names.length === 0 ? '' : `, except on ${names.join(', ')}`;
}

function conclusion(mode: Mode, { logins, continued }: Facts): Next {
  if (logins === undefined) return CHECK_LOGINS;
  if (logins.failures.length > 0)
    return {
      kind: 'stop',
      abandoned: true,
      why: `the files have new passwords, but ${logins.failures.join('; ')}. Look for a pg_hba rule or a line of pgbouncer-users.txt that overrides the password, then run ${COMMANDS[mode]} again`,
    };
  const which = continued ? ' by those of the interrupted run' : '';
  const authorities = mode === 'all' ? ', and both CAs are valid' : '';
  const later =
    logins.exceptions.length > 0
      ? '. Tenure replaces them there once the member runs and has replayed the change'
      : '';
  return {
    kind: 'done',
    why: `the passwords are replaced${which}${exceptOn(logins.exceptions)}${authorities}${later}`,
  };
}

function whyNotSwitch(facts: Facts, { lockedOut }: State): string | null {
  const lost = facts.machines.find((one) => isLockedOut(one) && !lockedOut.includes(one.name));
  return lost
    ? `${lost.name} is now off, and lacks the new CA; run ${COMMANDS.finish} again for a new plan`
    : removedHolderProblem(facts);
}

export function isLockedOut({ report, prepared }: MachineFacts): boolean {
  return report === 'off' && !prepared;
}

/** Null: the phase is complete. */
function awaited(mode: Mode, facts: Facts, rotation: Rotation): Next | null {
  const { machines, obstacles, loginFailure } = facts;
  const wait = (why: string): Next => ({ kind: 'wait', why: `Waiting ${why}` });
  if (obstacles.length > 0) return wait(`because ${obstacles.join('; ')}`);
  const behind = machines.filter((one) => !hasFollowed(one, rotation));
  if (behind.length > 0) {
    const causes = behind.flatMap(({ name, report }) => {
      const cause = report === 'off' ? null : 'error' in report ? report.error : report.waiting;
      return cause === null ? [] : `${name}: ${cause}`;
    });
    return wait(`for ${causes.join('; ') || 'the machines'}`);
  }
  if (loginFailure !== null) return wait(`for a login at ${loginFailure}`);
  if (facts.otherSite?.follows === false) return wait(`for the site ${facts.otherSite.name}`);
  if (mode === 'passwords' || rotation.passwords === 'prepare') return null;
  const unanswered = machines.find(({ etcd }) => etcd === 'unanswered');
  if (unanswered) return wait(`for etcd on ${unanswered.name}`);
  const outdated = machines.find(({ etcd }) => etcd === 'outdated');
  if (outdated === undefined) return null;
  const off = machines.flatMap(({ report, address }) => (report === 'off' ? address : []));
  const action = { kind: 'restart-etcd', address: outdated.address, off } as const;
  return { kind: 'act', why: `Restarting etcd on ${outdated.name}`, action };
}
