/** The command line of `npm run sim`, checked before anything is begun. */

import { accessSync, constants, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { parseArgs } from 'node:util';
import { catalogue } from '../../test/mutants/simulator/catalogue.ts';
import type { Variant } from '../../test/mutants/simulator/variant.ts';
import { FAULT_KINDS, type FaultKind } from '../../test/sim/fault-kinds.ts';
import type { Modes, Schedule } from '../../test/sim/schedule.ts';
import { SETUPS } from '../../test/sim/watchdog-setups.ts';

export const USAGE = `usage: npm run sim -- [options]
  --schedules N     how many (default 1000)
  --seed S          schedule i has the seed S-i (default 1)
  --first I         begin with schedule I (default 0): ranges can be taken up again
  --nodes A..B      members of a cluster (default 3..7)
  --modes JSON      instead of what the seed draws, as {"failsafe":true,"synchronous":"quorum"}
  --kinds LIST      only these faults, as 'node crash,switchover'
  --swarm           a few kinds that each seed draws, close together (not with --modes, --kinds or --ledger)
  --workers N       threads, no more than 2 (default 2)
  --out DIR         where violations are written (default ./sim-violations)
  --ledger FILE     enter what was run into FILE, and go on where it ends for this source and seed
                    (not with --modes or --kinds)
  --summary         with --ledger: the sum of all that is in it
  --coverage        which rules and branches of the decision core the schedules take
  --replay FILE     run one schedule again and print its story
  --seed-of SEED    print the story of the schedule with exactly this seed
  --variant NAME    break the agent on purpose; succeeds when that is noticed
  --variants        every broken variant, one after the other
  --help            this text`;

/** A command line that cannot be carried out: one line that says what is wrong, what was found and what is allowed. */
export class BadOption extends Error {
  override readonly name = 'BadOption';

  static of(option: string, found: string, allowed: string): BadOption {
    return new BadOption(`--${option}: found ${found}; allowed: ${allowed}`);
  }
}

const MOST_WORKERS = 2;
/** What `--summary` sums up where no ledger is given. */
export const RECORDS = 'docs/simulation-runs.jsonl';

export interface Options {
  readonly schedules: number;
  readonly seed: string;
  /** Undefined: 0, or where the ledger ends. */
  readonly first: number | undefined;
  /** As given: ranges of the ledger are told apart by it. */
  readonly nodesText: string;
  readonly nodes: readonly [number, number];
  readonly modes: Partial<Modes>;
  readonly kinds: readonly FaultKind[];
  readonly swarm: boolean;
  readonly workers: number;
  readonly out: string;
  readonly ledger: string | undefined;
  readonly summary: boolean;
  readonly coverage: boolean;
  readonly replay: Schedule | undefined;
  readonly seedOf: string | undefined;
  readonly variant: Variant | undefined;
  readonly variants: boolean;
  readonly help: boolean;
}

const KINDS = {
  schedules: { type: 'string', default: '1000' },
  seed: { type: 'string', default: '1' },
  first: { type: 'string' },
  nodes: { type: 'string', default: '3..7' },
  modes: { type: 'string' },
  kinds: { type: 'string' },
  swarm: { type: 'boolean', default: false },
  workers: { type: 'string', default: '2' },
  out: { type: 'string', default: 'sim-violations' },
  replay: { type: 'string' },
  'seed-of': { type: 'string' },
  variant: { type: 'string' },
  variants: { type: 'boolean', default: false },
  ledger: { type: 'string' },
  summary: { type: 'boolean', default: false },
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
    throw new BadOption(`${text.replace(/\s+/g, ' ')} (--help: what is allowed)`);
  }
}

/** @throws BadOption */
export function parseOptions(args: readonly string[]): Options {
  const values = given(args);
  refuseMixture(values);
  refuseUnusable(values);
  const { seed, nodes, out, ledger, summary, coverage, variants, swarm, help } = values;
  return {
    ...{ seed, out, ledger, summary, coverage, variants, swarm, help },
    schedules: whole('schedules', values.schedules, 1),
    first: values.first === undefined ? undefined : whole('first', values.first, 0),
    nodesText: nodes,
    nodes: sizes(nodes),
    modes: values.modes === undefined ? {} : modesOf(values.modes),
    kinds: values.kinds === undefined ? [] : kindsOf(values.kinds),
    workers: Math.min(MOST_WORKERS, whole('workers', values.workers, 1)),
    replay: values.replay === undefined ? undefined : scheduleIn(values.replay),
    seedOf: values['seed-of'],
    variant: values.variant === undefined ? undefined : variantOf(values.variant),
  };
}

/** Its sum is what the source has stood, in all of the weather that seeds draw. */
function refuseMixture(values: Given): void {
  const other = (['kinds', 'modes'] as const).find((name) => values[name] !== undefined);
  if (values.swarm && other !== undefined)
    throw BadOption.of('swarm', `it together with --${other}`, 'either of them');
  if (values.ledger !== undefined && (other !== undefined || values.swarm))
    throw BadOption.of(
      'ledger',
      `it together with --${other ?? 'swarm'}`,
      'either of them, as a ledger counts schedules with all faults and modes that their seeds draw',
    );
}

/** Hours may pass before anything is entered. */
function refuseUnusable({ ledger, summary }: Given): void {
  const path = ledger ?? RECORDS;
  const [way, wanted] = summary
    ? ([path, constants.R_OK] as const)
    : ([dirname(path), constants.W_OK] as const);
  if (ledger === undefined && !summary) return;
  try {
    accessSync(way, wanted);
  } catch (error) {
    const allowed = summary ? 'a file that --ledger has written' : 'a file in a folder to write to';
    throw BadOption.of('ledger', `"${path}" (${(error as NodeJS.ErrnoException).code})`, allowed);
  }
}

function whole(option: string, text: string, least: number): number {
  if (/^\d{1,9}$/.test(text) && Number(text) >= least) return Number(text);
  throw BadOption.of(option, `"${text}"`, `a whole number from ${least} to 999999999`);
}

function sizes(text: string): readonly [number, number] {
  const [, least, most = least] = /^([1-9])(?:\.\.([1-9]))?$/.exec(text) ?? [];
  if (least !== undefined && Number(least) <= Number(most)) return [Number(least), Number(most)];
  throw BadOption.of(
    'nodes',
    `"${text}"`,
    'a number of members up to 9, or the least and the most: 3..7',
  );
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
};

function modesOf(text: string): Partial<Modes> {
  const modes = json(text);
  if (!isObject(modes))
    throw BadOption.of('modes', text, 'an object in JSON, as {"failsafe":true}');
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

const WRITTEN = 'a schedule that a violation was written down as (--out)';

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
  throw BadOption.of('replay', `something else in "${path}"`, WRITTEN);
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
