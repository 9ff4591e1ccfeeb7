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

export async function typeRemedies(findings: readonly Finding[]): Promise<void> {
  for (const { command } of findings.flatMap(({ remedy }) => remedy))
    if (command !== null) await execa('bash', ['-c', command], options());
}
