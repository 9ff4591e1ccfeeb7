/** Causes a finding, types its remedy, and sees it clear. */
import type { Report } from '../../src/health/examine.ts';
import type { Finding } from '../../src/protocol/health.ts';
import type { TestMachine } from '../machines/site.ts';
import { waitFor } from '../support/lab/index.ts';
import { typeRemedies } from './doctor-on.ts';

const DEADLINE_MS = 90_000;
/** These come from the machine that runs the tests. */
const UNRELATED = /^disk\.|\.slow/;

type Doctor = () => Promise<Report>;

export interface Repair {
  readonly cause?: () => unknown;
  /** What the remedy's text asks of the operator. */
  readonly edit?: () => unknown;
  readonly type?: (finding: Finding) => Promise<unknown>;
  /** The findings that may be open afterwards, besides those from before the cause. */
  readonly leaves?: readonly string[];
}

const idsIn = ({ findings }: Report): string[] =>
  findings.map(({ id }) => id).filter((id) => !UNRELATED.test(id));

export function untilFound(doctor: Doctor, id: string): Promise<Finding> {
  return waitFor(id, DEADLINE_MS, async (seen) => {
    const { findings, unchecked } = await doctor();
    seen(JSON.stringify([findings.map((one) => `${one.id}: ${one.problem}`), unchecked]));
    return findings.find((one) => one.id === id);
  });
}

/** A remedy that only trades the finding for another one fails. */
export async function repairs(doctor: Doctor, id: string, repair: Repair): Promise<void> {
  const { cause, edit, type = (one) => typeRemedies([one]), leaves = [] } = repair;
  const allowed = [...idsIn(await doctor()), ...leaves].filter((one) => one !== id);
  await cause?.();
  const finding = await untilFound(doctor, id);
  await edit?.();
  await type(finding);
  await waitFor(`${id} to clear`, DEADLINE_MS, async (seen) => {
    const report = await doctor();
    const open = idsIn(report).filter((one) => !allowed.includes(one));
    seen(JSON.stringify(report.findings.filter((one) => open.includes(one.id))));
    return open.length === 0;
  });
}

/** By its unit, a word in the command of each service. */
export const PROGRAMS: Readonly<Record<string, string>> = {
  'tenure@main': 'bin/tenure',
  'tenure-machine': 'serve-machine',
  'tenure-etcd': 'tenure-etcd',
  'tenure-haproxy': 'haproxy',
  'tenure-pgbouncer': 'tenure-pgbouncer',
};

/** Types the remedy on a machine of the lab, which stands in for systemctl and has no journal. */
export async function typeOn(machine: TestMachine, finding: Finding): Promise<void> {
  for (const step of finding.remedy) {
    const [program, action, ...units] = step.command?.replace(/^sudo /, '').split(' ') ?? [];
    if (program === 'journalctl') continue;
    if (program !== 'systemctl') {
      await typeRemedies([{ ...finding, remedy: [step] }]);
      continue;
    }
    const programs = units.flatMap((unit) => PROGRAMS[unit] ?? []);
    if (!/^(re)?start$/.test(action ?? '') || programs.length < units.length)
      throw new Error(`the lab cannot run ${step.command}`);
    if (action === 'restart') await machine.stop(...programs);
    await machine.start(...programs);
  }
}
