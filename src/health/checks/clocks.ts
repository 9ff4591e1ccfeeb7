/** Whether the machines' clocks agree, as the member that reports the status has measured them. */
import { clockAdvice } from '../../base/system-commands.ts';
import { type Facts, type Finding, type Results, step } from '../facts.ts';

const UNITS = [
  ['days', 86_400],
  ['hours', 3600],
  ['minutes', 60],
] as const;

function durationText(seconds: number): string {
  const [unit, size] = UNITS.find(([, size]) => seconds >= 2 * size) ?? ['seconds', 1];
  return `${Math.round(seconds / size)} ${unit}`;
}

function finding(member: string | null, problem: string, impact: string): Finding {
  const remedy = [step(`Synchronize the clock of ${member ?? 'each machine'}; ${clockAdvice()}.`)];
  return { id: 'timing.clock', severity: 'warning', member, problem, impact, remedy };
}

export function* checkClocks({ status }: Facts): Results {
  const wrong = (status.known && status.value.wrongClocks) || [];
  for (const { name, aheadSeconds } of wrong.filter(({ outvoted }) => outvoted))
    yield finding(
      name,
      `The clock of ${name} is ${durationText(Math.abs(aheadSeconds))} ${aheadSeconds > 0 ? 'ahead of' : 'behind'} those of the other machines.`,
      'Tenure goes by the other clocks, but other programs do not. On a primary, now() and the times of commits and backups are wrong.',
    );
  const [earliest, ...others] = wrong
    .filter(({ outvoted }) => !outvoted)
    .sort((a, b) => a.aheadSeconds - b.aheadSeconds);
  const latest = others.at(-1);
  if (earliest && latest)
    yield finding(
      null,
      `The clock of ${latest.name} is ${durationText(latest.aheadSeconds - earliest.aheadSeconds)} ahead of that of ${earliest.name}, and no majority of the machines shows which is right.`,
      'Scheduled backups, switchovers and restarts can run at the wrong time.',
    );
}
