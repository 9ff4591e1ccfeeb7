/** `doctor`: prints what is wrong with a running cluster, why it matters and what to type. */

import { installedPage } from '../../base/assets.ts';
import { sudo } from '../../base/system-commands.ts';
import { hexEscape } from '../../health/remedies.ts';
import type { Described, Session } from '../../procedures/session.ts';
import { otherSiteLine } from '../../protocol/other-site.ts';
import { jsonText, yamlText } from '../formats.ts';
import type { Globals } from '../inputs.ts';
import { unusedDefaults, unusedFeatures } from '../unused-features.ts';
import { verdictLines } from '../verdict.ts';
import { gather } from './gather.ts';
import { type DoctorReport, examineWithHistory } from './with-history.ts';

/** @returns false if an error was found, and otherwise whether every check ran in full */
export async function doctor(
  session: Session,
  { configFile, dcs, dcsUrl = dcs, insecure }: Globals & { readonly dcs?: string },
  format: string,
): Promise<false | Described> {
  const options = [
    ...(configFile ? ['-c', configFile] : []),
    ...(dcsUrl ? ['-d', dcsUrl] : []),
    ...(insecure ? ['-k'] : []),
  ];
  const facts = await gather(session, options);
  const site = facts.otherSite?.known && { otherSite: facts.otherSite.value };
  const report = { ...examineWithHistory(facts), ...site };
  if (format === 'pretty') session.terminal.say(reportText(report, await offers(session, report)));
  else session.terminal.say(format === 'json' ? jsonText(report) : yamlText(report));
  return report.errors === 0 && (report.unchecked.length === 0 ? 'complete' : 'incomplete');
}

/** These are no findings, because the operator may not want them. */
async function offers({ store }: Session, { backups, errors }: DoctorReport): Promise<string[]> {
  const view = errors > 0 ? null : await store.read().catch(() => null);
  if (view?.config.kind !== 'valid') return [];
  const { adoption, config } = view;
  const lines = [
    ...(adoption === undefined ? [] : unusedFeatures(config.values, backups !== undefined)),
    ...unusedDefaults(config.values, view.machineAddresses !== undefined),
  ];
  if (adoption === 'open')
    lines.push(
      `New machines, major upgrades and restores in place: ${sudo('tenurectl adopt --finish')}`,
    );
  if (lines.length === 0) return [];
  const title = `This ${adoption === undefined ? '' : 'adopted '}cluster can also have:`;
  return [title, ...lines.flatMap((text) => `  ${text}`.split('\n')), ''];
}

export function reportText(report: DoctorReport, offered: readonly string[] = []): string {
  const { cluster, errors, warnings, findings, unchecked, passed, partlyPassed } = report;
  const { backups, summary, verdict, maintenance = [] } = report;
  const incomplete = new Set(unchecked.flatMap(({ checks }) => checks)).size;
  return [
    ...verdictLines(verdict),
    ...(summary
      ? [
          `${summary.resilience} ${summary.restore}`,
          ...(report.otherSite ? [otherSiteLine(report.otherSite)] : []),
          ...maintenance.map((text) => `Maintenance: ${text}`),
          '',
        ]
      : []),
    ...findings.flatMap(findingLines),
    ...unchecked.flatMap(({ member, checks, reason }) => [
      `NOT CHECKED ${checks.join(', ')}${on(member)}`,
      `  Reason:  ${reason}`,
      '',
    ]),
    ...offered,
    ...(backups?.split('\n') ?? []),
    ...passedLines(passed, partlyPassed),
    `Cluster ${cluster}: ${count(errors, 'error')}, ${count(warnings, 'warning')}, ${count(incomplete, 'incomplete check')}`,
  ]
    .map((line) => line.replace(/\p{Cc}/gu, hexEscape))
    .join('\n');
}

function passedLines(fully: readonly string[], partly: readonly string[]): string[] {
  const lines: string[] = [];
  if (fully.length > 0) lines.push(`Passed: ${fully.join(', ')}`);
  if (partly.length > 0) lines.push(`Passed on the members that answered: ${partly.join(', ')}`);
  return lines.length > 0 ? lines : ['Passed: none'];
}

function findingLines(finding: DoctorReport['findings'][number]): string[] {
  const { id, severity, member, problem, impact, remedy, since, silenced, maintenance } = finding;
  const label = maintenance === undefined ? severity.toUpperCase() : 'MAINTENANCE';
  const steps = remedy.flatMap(({ text, command }) =>
    command === null ? [text] : [`${text}:`, `  ${command}`],
  );
  return [
    `${silenced ? 'SILENCED' : label} ${id}${on(member)}`,
    `  Problem: ${problem}`,
    `  Impact:  ${impact}`,
    ...steps.map((line, index) => `${index === 0 ? '  Remedy:  ' : '           '}${line}`),
    ...(finding.runbook ? [`  Runbook: ${installedPage(finding.runbook)}`] : []),
    ...(since
      ? [`  Since:   ${since}${finding.unverified ? '; it cannot be checked now' : ''}`]
      : []),
    ...(maintenance ? [`  Planned: ${maintenance}`] : []),
    ...(silenced ? [`  Silence: until ${silenced.until} (${silenced.reason})`] : []),
    '',
  ];
}

const on = (member: string | null): string => (member === null ? '' : ` on ${member}`);
const count = (number: number, noun: string): string =>
  `${number} ${noun}${number === 1 ? '' : 's'}`;
