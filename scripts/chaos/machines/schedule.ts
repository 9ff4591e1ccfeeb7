/** The steps of a run, drawn from its seed or read from `--steps`. Pure. */
import { Random } from '../../../test/sim/random.ts';
import { shuffled } from '../schedule.ts';

export const OPERATIONS = [
  'setting',
  'restart',
  'switchover',
  'drain',
  'replace',
  'rotate',
  'import',
  'upgrade',
  'rollback',
  'restore',
  'recover',
] as const;
/** Each must make a check fail. No seed draws them. */
export const PLANTS = [
  'plant-local-commits',
  'plant-no-suspension',
  'plant-skipped-changes',
  'plant-no-notifications',
] as const;
/** These leave a machine slow or half-broken. */
export const SICKNESSES = ['lossy-link', 'large-packets', 'flapping-link', 'slow-disk'] as const;
export const FAULTS = [
  'power-loss',
  'total-power-loss',
  'cut-network',
  'full-disk',
  'stalled-disk',
  'lost-etcd',
  'absent-repository',
  'killed-command',
  ...SICKNESSES,
] as const;
const ROLES = ['primary', 'standby'] as const;

export type OperationKind = (typeof OPERATIONS)[number];
export type PlantKind = (typeof PLANTS)[number];
export type FaultKind = (typeof FAULTS)[number];
export type Role = (typeof ROLES)[number];

export interface Operation {
  readonly kind: OperationKind | PlantKind;
  /** The machine that it concerns, or on which it is typed. */
  readonly on: Role;
}

export interface Fault {
  readonly kind: FaultKind;
  readonly on: Role;
  /** Seconds after the operation's first command, or when a clone runs, or when the drained machine is off. */
  readonly at: number | 'clone' | 'off';
  /** A lasting fault outlives the lease, and stays until it is notified. */
  readonly seconds: number | 'lasting';
}

export interface Step {
  readonly operation?: Operation;
  readonly fault?: Fault;
}

const CUES: Partial<Record<OperationKind, Fault['at']>> = {
  drain: 'off',
  replace: 'clone',
  upgrade: 'clone',
  rollback: 'clone',
  restore: 'clone',
  recover: 'clone',
};
const QUICK: readonly OperationKind[] = ['setting', 'switchover', 'import'];

/** Every kind comes once before any comes again. */
function* deck<T>(kinds: readonly T[], random: Random): Generator<T, never> {
  for (;;) yield* shuffled(kinds, random);
}

export function* stepsOf(seed: number): Generator<Step, never> {
  const random = new Random(`${seed} machines`);
  const operations = deck(OPERATIONS, random);
  const faults = deck(FAULTS, random);
  for (;;) {
    const operation = { kind: operations.next().value, on: random.pick(ROLES) };
    const fault: Fault = {
      kind: faults.next().value,
      on: random.chance(0.65) ? 'primary' : 'standby',
      at: 0,
      seconds: random.chance(0.4) ? 'lasting' : random.whole(3, 20),
    };
    const cue = random.chance(0.4) ? CUES[operation.kind] : undefined;
    const at = cue ?? random.whole(1, QUICK.includes(operation.kind) ? 3 : 15);
    if (random.chance(0.7) || fault.kind === 'killed-command')
      yield { operation, fault: { ...fault, at } };
    else yield* [{ operation }, { fault }];
  }
}

export function formatStep({ operation, fault }: Step): string {
  const start = operation ? `@${fault?.at}` : '';
  return [
    operation && `${operation.kind}:${operation.on}`,
    fault && `${fault.kind}:${fault.on}${start}/${fault.seconds}`,
  ]
    .filter(Boolean)
    .join('+');
}

const PART = /^([a-z-]+)(?::(primary|standby))?(?:@(\d{1,3}|clone|off))?(?:\/(\d{1,3}|lasting))?$/;

/** @throws Error the text is not what {@link formatStep} writes, with or without its optional parts */
export function parseStep(text: string): Step {
  let step: Step = {};
  for (const part of text.split('+')) {
    const [, name, role, at = '0', seconds = 'lasting'] = PART.exec(part) ?? [];
    const on = role === 'standby' ? role : 'primary';
    const operation = [...OPERATIONS, ...PLANTS].find((one) => one === name);
    const kind = FAULTS.find((one) => one === name);
    if (operation && !step.operation && !/[@/]/.test(part))
      step = { ...step, operation: { kind: operation, on } };
    else if (kind && !step.fault) {
      const start = at === 'clone' || at === 'off' ? at : Number(at);
      step = {
        ...step,
        fault: { kind, on, at: start, seconds: seconds === 'lasting' ? seconds : Number(seconds) },
      };
    } else throw new Error(`found "${text}"; allowed: an operation, a fault, or one of each`);
  }
  return step;
}
