/** `tenurectl doctor` on a node of the lab, and the commands that it prints. */
import { join } from 'node:path';
import { execa } from 'execa';
import type { DoctorReport } from '../../src/ctl/doctor/with-history.ts';
import type { Finding } from '../../src/protocol/health.ts';
import { binDir, CHECKOUT, type Node } from '../support/lab/index.ts';

const options = () => ({
  env: { PATH: `${join(CHECKOUT, 'bin')}:${binDir()}:${process.env.PATH}` },
  input: 'y\n',
});

export const ctlOn = (node: Node, ...args: string[]) =>
  execa('tenurectl', ['-c', node.configFile, ...args], { ...options(), reject: false });

export async function doctorOn(node: Node): Promise<DoctorReport> {
  return JSON.parse((await ctlOn(node, 'doctor', '-f', 'json')).stdout);
}

/** The lab's servers all run as the tests' own user. */
const SUDO = 'sudo() { if [ "$1" = -u ]; then shift 2; fi; "$@"; }';

/**
 * Runs every printed command as it stands. It confirms each question, or takes its default.
 * @param more `password` is for psql's \password, which reads the input if it has no terminal. `scope` confirms by name.
 */
export async function typeRemedies(
  findings: readonly Finding[],
  more: {
    readonly password?: string;
    readonly scope?: string;
    readonly cwd?: string;
    readonly env?: Readonly<Record<string, string>>;
  } = {},
): Promise<void> {
  const [env, cwd] = [{ ...options().env, ...more.env }, more.cwd ?? process.cwd()];
  for (const { command } of findings.flatMap(({ remedy }) => remedy)) {
    if (command === null) continue;
    const running = execa('bash', ['-c', `${SUDO}\n${command}`], { env, cwd, detached: true });
    if (command.includes('\\password')) running.stdin.end(`${more.password}\n`.repeat(2));
    else
      running.stdout.on('data', (text) => {
        if (`${text}`.endsWith('name to confirm: ')) running.stdin.write(`${more.scope}\n`);
        else if (`${text}`.endsWith(']: '))
          running.stdin.write(`${text}`.endsWith('N]: ') ? 'y\n' : '\n');
      });
    await running;
  }
}
