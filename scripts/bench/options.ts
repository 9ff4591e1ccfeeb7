/** The command line of `npm run bench`. */
import { parseArgs } from 'node:util';
import { DEFAULT_DAEMONS } from './daemons.ts';
import { isMachineRow } from './machines/rows.ts';
import { ROW_IDS, type RowId } from './rows.ts';

export interface BenchOptions {
  readonly daemons: readonly string[];
  /** LABEL=TTL/LOOP_WAIT/RETRY_TIMEOUT */
  readonly lowest: readonly string[];
  readonly rows: readonly RowId[];
  readonly rounds: number;
  readonly idleSeconds: number;
  readonly json: string | undefined;
  readonly phases: boolean;
  readonly ratio: boolean;
  readonly compareAll: boolean;
  readonly logs: string | undefined;
}

export class BadOption extends Error {
  override readonly name = 'BadOption';
}

export const USAGE = `usage: npm run bench -- [OPTIONS]   (for the README's figures: npm run bench:tutorial)
  --daemon LABEL=COMMAND   a daemon to measure, with {config} where its file goes; once or twice
                           (default: ${DEFAULT_DAEMONS.map((one) => `'${one}'`).join(' and ')})
  --lowest LABEL=TTL/LOOP_WAIT/RETRY_TIMEOUT
                           that daemon's lowest settings (default: 3/1/1; Patroni: 3/1/3)
  --rows A,B,…             only these rows: ${ROW_IDS.join(', ')}
                           or a group: machines (the rows from power-loss on, which need network
                           namespaces) or loopback (the others)
  --rounds N               rounds of each row and daemon (default 5; switchover-pooler plays 4 × N,
                           and the idle rows on machines play one)
  --compare-all            measure Patroni in every row on machines, not only power-loss and idle
  --logs FOLDER            save every round's logs there (default: failed rounds', below /var/tmp)
  --idle N                 seconds that an idle round lasts (default 60)
  --ratio                  a table without ratios is an error (exit code 3)
  --phases                 where the time goes, from the daemons' own logs
  --json FILE              all samples, as JSON
  --help                   this text`;

/** @throws BadOption */
export function parseOptions(args: readonly string[]): BenchOptions | 'help' {
  const values = read(args);
  if (values.help === true) return 'help';
  const daemons = values.daemon ?? DEFAULT_DAEMONS;
  if (daemons.length > 2) {
    throw new BadOption(`--daemon: found ${daemons.length}; allowed: one or two`);
  }
  return {
    daemons,
    lowest: values.lowest ?? [],
    rows: values.rows === undefined ? ROW_IDS : rowsIn(values.rows),
    rounds: numberIn('rounds', values.rounds, 5),
    idleSeconds: numberIn('idle', values.idle, 60),
    json: values.json,
    phases: values.phases === true,
    ratio: values.ratio === true,
    compareAll: values['compare-all'] === true,
    logs: values.logs,
  };
}

function read(args: readonly string[]) {
  try {
    return parseArgs({
      args: [...args],
      strict: true,
      allowPositionals: false,
      options: {
        daemon: { type: 'string', multiple: true },
        lowest: { type: 'string', multiple: true },
        rows: { type: 'string' },
        rounds: { type: 'string' },
        idle: { type: 'string' },
        json: { type: 'string' },
        phases: { type: 'boolean' },
        ratio: { type: 'boolean' },
        'compare-all': { type: 'boolean' },
        logs: { type: 'string' },
        help: { type: 'boolean' },
      },
    }).values;
  } catch (error) {
    throw new BadOption(error instanceof Error ? error.message : String(error));
  }
}

const GROUPS: ReadonlyMap<string, readonly string[]> = new Map([
  ['machines', ROW_IDS.filter(isMachineRow)],
  ['loopback', ROW_IDS.filter((id) => !isMachineRow(id))],
]);

function rowsIn(text: string): readonly RowId[] {
  const named = text.split(',').flatMap((name) => GROUPS.get(name.trim()) ?? name.trim());
  const unknown = named.filter((name) => !ROW_IDS.some((id) => id === name));
  if (unknown.length > 0) {
    const allowed = [...ROW_IDS, ...GROUPS.keys()].join(', ');
    throw new BadOption(`--rows: found ${unknown.join(', ')}; allowed: ${allowed}`);
  }
  return ROW_IDS.filter((id) => named.includes(id));
}

export function numberIn(name: string, text: string | undefined, fallback: number): number {
  if (text === undefined) return fallback;
  const value = Number(text);
  if (Number.isInteger(value) && value > 0) return value;
  throw new BadOption(`--${name}: found "${text}"; allowed: a whole number greater than 0`);
}
