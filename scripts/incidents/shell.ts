/** Runs an operator's command line on a machine of the lab, as it would be typed on a real one. */
import { join } from 'node:path';
import { execa } from 'execa';
import { PROGRAMS } from '../../test/health/repairs.ts';
import { type Outcome, PORTS, type TestMachine } from '../../test/machines/site.ts';
import { binDir, CHECKOUT } from '../../test/support/lab/index.ts';

const DEADLINE_MS = 240_000;
/** A machine of the lab has these below its own folder. */
const OWN_PATHS = /(?<![\w/.-])\/(?:etc\/tenure|var\/lib\/(?:tenure|postgresql))\b/g;

/** @param control the socket of control.ts */
export function typeOn(machine: TestMachine, line: string, control: string): Promise<Outcome> {
  const { root } = machine.layout;
  const [program = '', ...words] = [
    ...machine.enter,
    ...['bash', '-O', 'extglob', '-c', `. "$0"\n${line.replace(OWN_PATHS, `${root}$&`)}`],
    join(import.meta.dirname, 'commands.sh'),
  ];
  const env = {
    PATH: `${join(CHECKOUT, 'bin')}:${binDir()}:${process.env.PATH}`,
    ...{
      ROOT: root,
      MACHINE: machine.name,
      PORT: String(PORTS.postgres),
      CONTROL: control,
      EDITOR: 'true',
    },
  };
  const options = { env, cwd: join(root, '..'), input: 'y\n', timeout: DEADLINE_MS };
  return execa(program, words, { ...options, all: true, reject: false }).then(
    ({ exitCode, all }) => ({ code: exitCode ?? null, text: all }),
  );
}

/** Stands in for systemctl. */
export async function controlUnits(
  machine: TestMachine,
  words: readonly string[],
): Promise<string> {
  const [action = '', ...units] = words
    .filter((word) => word !== '' && !word.startsWith('-'))
    .map((word) => word.replace(/\.service$/, ''));
  const lines: string[] = [];
  for (const unit of units.length > 0 ? units : Object.keys(PROGRAMS)) {
    const program = PROGRAMS[unit];
    if (program === undefined) throw new Error(`Unit ${unit} not found.`);
    if (!['start', 'stop', 'restart', 'status', 'is-active'].includes(action))
      throw new Error(`The lab cannot ${action} a unit.`);
    if (action === 'stop' || action === 'restart') await machine.stop(program);
    if (action.endsWith('start') && !machine.runs(program)) await machine.start(program);
    if (action === 'status' || action === 'is-active')
      lines.push(`${unit}: ${machine.runs(program) ? 'active' : 'inactive'}`);
  }
  return lines.join('\n');
}
