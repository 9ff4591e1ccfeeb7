/** The daemons under test, given by command. */
import { isAbsolute, join } from 'node:path';
import { messageOf } from '../../../src/base/errors.ts';
import { CHECKOUT } from '../../../test/support/lab/index.ts';
import { run } from '../../../test/support/lab/run.ts';
import { BadOption, refusal } from '../options.ts';
import { isPatroni, type Subject } from '../rows.ts';

/** As in `bootstrap.dcs`. */
export type Timing = Readonly<Record<'ttl' | 'loop_wait' | 'retry_timeout', number>>;

export interface Daemon extends Subject {
  /** With "{config}" where the configuration file goes. */
  readonly command: readonly string[];
  /** The lowest settings that it works with. */
  readonly lowest: Timing;
}

const DEFAULT_DAEMONS = ['tenure=bin/tenure {config}', 'patroni=patroni {config}'];

/** Patroni has quorum mode from version 4. */
export const hasQuorumMode = ({ version = '' }: Daemon): boolean =>
  !/^patroni\S* [0-3]\./.test(version);

/** Takes the values of `--daemon` and `--lowest`. @throws BadOption */
export async function findDaemons(
  texts: readonly string[] = DEFAULT_DAEMONS,
  lowest: readonly string[] = [],
): Promise<Daemon[]> {
  const timings = new Map(lowest.map(parseTiming));
  const found = texts.map(parseDaemon).map(async ({ label, command }) => {
    const version = await versionOf(label, command);
    // With a retry_timeout of 1 s, Patroni's replicas give up each attempt at the leader key too early.
    const usual = { ttl: 3, loop_wait: 1, retry_timeout: isPatroni({ label, version }) ? 3 : 1 };
    return { label, command, version, lowest: timings.get(label) ?? usual };
  });
  return Promise.all(found);
}

function parseTiming(text: string): [label: string, timing: Timing] {
  const [, label, ...numbers] = /^([\w.-]+)=(\d+)\/(\d+)\/(\d+)$/.exec(text) ?? [];
  if (!label) throw refusal('lowest', `"${text}"`, 'LABEL=TTL/LOOP_WAIT/RETRY_TIMEOUT');
  const [ttl = 0, loop_wait = 0, retry_timeout = 0] = numbers.map(Number);
  return [label, { ttl, loop_wait, retry_timeout }];
}

/** A program with a relative path is one of this checkout. */
export function parseDaemon(text: string): Pick<Daemon, 'label' | 'command'> {
  const [, label, rest = ''] = /^([\w.-]+)=(.+)$/s.exec(text) ?? [];
  const [program, ...args] = rest.split(' ').filter((part) => part !== '');
  if (!label || !program) throw refusal('daemon', `"${text}"`, 'LABEL=COMMAND {config}');
  const inCheckout = program.includes('/') && !isAbsolute(program);
  return { label, command: [inCheckout ? join(CHECKOUT, program) : program, ...args] };
}

async function versionOf(label: string, [program = '', script = '']: readonly string[]) {
  // `python3 patroni.py` is asked for the version of the script.
  const start = script.endsWith('.py') ? [program, script] : [program];
  try {
    const output = await run([...start, '--version'], { deadlineMs: 20_000 });
    return output.trim().split('\n')[0] || 'unknown';
  } catch (error) {
    if (!/ENOENT|EACCES/.test(messageOf(error))) return 'unknown';
    const advice =
      label === 'patroni'
        ? "Install it (apt-get install --no-install-recommends patroni), name it (--daemon patroni='PATH/patroni {config}'), or measure one daemon alone: --daemon tenure='bin/tenure {config}'"
        : 'Give a program that exists: --daemon LABEL=COMMAND {config}';
    throw new BadOption(
      `--daemon ${label}: cannot start ${program}: ${messageOf(error)}. ${advice}`,
    );
  }
}
