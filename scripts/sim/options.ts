/** The command line of `npm run sim`, checked before anything is begun. */

import { readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { catalogue } from '../../test/mutants/simulator/catalogue.ts';
import type { Variant } from '../../test/mutants/simulator/variant.ts';
import { FAULT_KINDS, type FaultKind } from '../../test/sim/fault-kinds.ts';
import type { Modes, Schedule } from '../../test/sim/schedule.ts';
import { SETUPS } from '../../test/sim/watchdog-setups.ts';

export const USAGE = `usage: npm run sim -- [options]
  --schedules N     number of fault schedules to run (default 1000)
  --seed S          schedule i uses the seed S-i (default 1)
  --first I         start with schedule I (default 0)
  --nodes A..B      cluster size (default 3..7)
  --modes JSON      override the random modes, such as '{"failsafe":true,"synchronous":"quorum"}'
  --kinds LIST      inject only these faults, such as 'node crash,switchover'
  --swarm           inject a few kinds of fault per seed, close together (not with --modes or --kinds)
  --takeovers       run short schedules with faults around one takeover (likewise)
  --survivors       run schedules in which the primary's machine stays down (likewise)
  --workers N       threads, at most 2 (default 2)
  --out DIR         where to save failing schedules and their traces (default ./sim-violations)
  --coverage        report which rules and branches of src/core the schedules reach
  --replay FILE     run a saved schedule and print its trace
  --seed-of SEED    run the schedule with exactly this seed and print its trace
  --variant NAME    inject a known bug into the daemon; exit with 0 if a check detects it
  --help            show this help`;

/** A command line that cannot be carried out: one line that says what is wrong, what was found and what is allowed. */
export class BadOption extends Error {
  override readonly name = 'BadOption';

  static of(option: string, found: string, allowed: string): BadOption {
    return new BadOption(`--${option}: found ${found}; allowed: ${allowed}`);
  }
}

const MOST_WORKERS = 2;

export interface Options {
  readonly schedules: number;
  readonly seed: string;
  readonly first: number;
  readonly nodes: readonly [number, number];
  readonly modes: Partial<Modes>;
  readonly kinds: readonly FaultKind[];
  readonly swarm: boolean;
  readonly takeovers: boolean;
  readonly survivors: boolean;
  readonly workers: number;
  readonly out: string;
  readonly coverage: boolean;
  readonly replay: Schedule | undefined;
  readonly seedOf: string | undefined;
  readonly variant: Variant | undefined;
  readonly help: boolean;
}

const KINDS = {
  schedules: { type: 'string', default: '1000' },
  seed: { type: 'string', default: '1' },
  first: { type: 'string', default: '0' },
  nodes: { type: 'string', default: '3..7' },
  modes: { type: 'string' },
  kinds: { type: 'string' },
  swarm: { type: 'boolean', default: false },
  takeovers: { type: 'boolean', default: false },
  survivors: { type: 'boolean', default: false },
  workers: { type: 'string', default: '2' },
  out: { type: 'string', default: 'sim-violations' },
  replay: { type: 'string' },
  'seed-of': { type: 'string' },
  variant: { type: 'string' },
  coverage: { type: 'boolean', default: false },
  help: { type: 'boolean', default: false },
} as const;

type Given = ReturnType<typeof parseArgs<{ options: typeof KINDS }>>['values'];

/** @throws BadOption an option that there is not, or without its value */
function given(args: readonly string[]): Given {
  try {
    return parseArgs({ args: [...args], options: KINDS }).values;
  } catch (error) {
    const text = error instanceof Error ? error.message : String(error);
    throw new BadOption(`${text.replace(/\s+/g, ' ')} (see --help)`);
  }
}

/** @throws BadOption */
export function parseOptions(args: readonly string[]): Options {
  const values = given(args);
  refuseMixture(values);
  const { seed, nodes, out, coverage, help } = values;
  const { swarm, takeovers, survivors } = values;
  return {
    ...{ seed, out, coverage, swarm, takeovers, survivors, help },
    schedules: whole('schedules', values.schedules, 1),
    first: whole('first', values.first, 0),
    nodes: sizes(nodes),
    modes: values.modes === undefined ? {} : modesOf(values.modes),
    kinds: values.kinds === undefined ? [] : kindsOf(values.kinds),
    workers: Math.min(MOST_WORKERS, whole('workers', values.workers, 1)),
    replay: values.replay === undefined ? undefined : scheduleIn(values.replay),
    seedOf: values['seed-of'],
    variant: values.variant === undefined ? undefined : variantOf(values.variant),
  };
}

function refuseMixture(values: Given): void {
  const [preset, second] = (['swarm', 'takeovers', 'survivors'] as const).filter(
    (name) => values[name],
  );
  const other = (['kinds', 'modes'] as const).find((name) => values[name] !== undefined) ?? second;
  if (preset !== undefined && other !== undefined)
    throw BadOption.of(preset, `it together with --${other}`, 'either of them');
}

function whole(option: string, text: string, least: number): number {
  if (/^\d{1,9}$/.test(text) && Number(text) >= least) return Number(text);
  throw BadOption.of(option, `"${text}"`, `a whole number from ${least} to 999999999`);
}

function sizes(text: string): readonly [number, number] {
  const [, least, most = least] = /^([1-9])(?:\.\.([1-9]))?$/.exec(text) ?? [];
  if (least !== undefined && Number(least) <= Number(most)) return [Number(least), Number(most)];
  throw BadOption.of('nodes', `"${text}"`, 'a number of members up to 9, or a range such as 3..7');
}

function kindsOf(text: string): readonly FaultKind[] {
  // One name has a comma of its own.
  return text.split(/,(?! then )/).map((name) => {
    const kind = FAULT_KINDS.find((one) => one === name.trim());
    if (kind === undefined) throw BadOption.of('kinds', `"${name}"`, FAULT_KINDS.join(', '));
    return kind;
  });
}

const YES_OR_NO = [true, false];

/** Which values each mode may have. */
const MODES: Readonly<Record<keyof Modes, readonly unknown[]>> = {
  failsafe: YES_OR_NO,
  synchronous: ['off', 'on', 'quorum'],
  strict: YES_OR_NO,
  standbys: [1, 2, 3, 4, 5, 6],
  unguarded: YES_OR_NO,
  keepsData: YES_OR_NO,
  switched: YES_OR_NO,
  tagged: YES_OR_NO,
  watchdog: YES_OR_NO,
  device: SETUPS,
  takeover: YES_OR_NO,
  timeouts: YES_OR_NO,
  standbyCluster: YES_OR_NO,
  slots: YES_OR_NO,
};

function modesOf(text: string): Partial<Modes> {
  const modes = json(text);
  if (!isObject(modes))
    throw BadOption.of('modes', text, 'a JSON object such as {"failsafe":true}');
  for (const [key, value] of Object.entries(modes)) {
    if (!isMode(key)) throw BadOption.of('modes', `"${key}"`, Object.keys(MODES).join(', '));
    if (!MODES[key].includes(value))
      throw BadOption.of('modes', `"${key}": ${JSON.stringify(value)}`, MODES[key].join(', '));
  }
  return modes;
}

function isMode(key: string): key is keyof Modes {
  return Object.hasOwn(MODES, key);
}

function variantOf(name: string): Variant {
  const found = catalogue.find((one) => one.name === name);
  if (found !== undefined) return found;
  throw BadOption.of('variant', `"${name}"`, catalogue.map((one) => one.name).join(', '));
}

const WRITTEN = 'a schedule file saved by an earlier run (see --out)';

function scheduleIn(path: string): Schedule {
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw BadOption.of('replay', code === 'ENOENT' ? `no file "${path}"` : String(error), WRITTEN);
  }
  const schedule = json(text);
  if (isSchedule(schedule)) return schedule;
  throw BadOption.of('replay', `no schedule in "${path}"`, WRITTEN);
}

/** What every one of them has had, and nothing else that people keep in JSON. */
function isSchedule(value: unknown): value is Schedule {
  return (
    isObject(value) &&
    typeof value.seed === 'string' &&
    typeof value.nodes === 'number' &&
    isObject(value.timing) &&
    isObject(value.modes) &&
    Array.isArray(value.faults)
  );
}

/** Undefined: it is none. */
function json(text: string): unknown {
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return undefined;
  }
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
