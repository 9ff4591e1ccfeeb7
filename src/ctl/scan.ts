/** `tenurectl scan`: has members check their data now, and prints what they have found. */
import { installedPage } from '../base/assets.ts';
import { durationText } from '../base/time-left.ts';
import { hexEscape } from '../health/remedies.ts';
import { postAndWait } from '../peers/long-request.ts';
import { clusterStatusOf } from '../peers/member-status.ts';
import { type MemberScan, SCAN_PATH, scanMembers } from '../peers/scan.ts';
import { CtlError } from '../procedures/errors.ts';
import { describePlaces } from '../protocol/damage.ts';
import { sizeText } from '../protocol/resources.ts';
import type { Pace, ScanResult } from '../protocol/scan.ts';
import { type Format, jsonText, yamlText } from './formats.ts';
import { type Open, targetOf } from './why.ts';

const UNRESPONSIVE_MS = 60_000;
const SHOWN_BUSY = 3;

export interface ScanArguments {
  readonly format: Format;
  readonly pace: Pace;
}

/**
 * @param words member names, optionally after a cluster name
 * @returns whether every chosen member has passed, and no other member was found to be damaged
 */
export async function scan(
  open: Open,
  words: readonly string[],
  { format, pace }: ScanArguments,
): Promise<boolean> {
  const { session, names, list } = await targetOf(open, words);
  const { terminal, scope } = session;
  const { members, caveat } = list;
  if (caveat !== null) terminal.warn(`Warning: ${caveat}`);
  if (members.length === 0) throw new CtlError('the cluster has no running member');
  const statuses = await Promise.all(members.map((one) => clusterStatusOf(session, one)));
  const expected = statuses.flatMap((status) => status?.members ?? []);
  const all = new Set([...members, ...expected].map(({ name }) => name));
  const unknown = names.find((name) => !all.has(name));
  if (unknown !== undefined) throw new CtlError(`${unknown} is not a member of cluster ${scope}`);
  const chosen = [...all].filter((name) => names.length === 0 || names.includes(name));
  const scans: MemberScan[] = [];
  const addresses = chosen.map(
    (name) => members.find((one) => one.name === name) ?? { name, apiUrl: null },
  );
  for await (const one of scanMembers(addresses, async (member) => {
    if (member.apiUrl === null) throw new Error('it is down');
    return await postAndWait(session, member, SCAN_PATH, UNRESPONSIVE_MS, { pace });
  })) {
    scans.push(one);
    if (format === 'pretty') terminal.say(scanText(one));
  }
  const isDamaged = (one: MemberScan): boolean =>
    one.outcome === 'damaged' || ('damagedMembers' in one && one.damagedMembers.length > 0);
  if (format !== 'pretty') terminal.say(format === 'json' ? jsonText(scans) : yamlText(scans));
  else if (scans.some(isDamaged))
    terminal.say(`Runbook: ${installedPage('docs/incidents/damaged-data.md')}`);
  return scans.every((one) => one.outcome === 'passed' && !isDamaged(one));
}

export function scanText(scan: MemberScan): string {
  const lines =
    scan.outcome === 'not scanned'
      ? [`${scan.member}: NOT SCANNED: ${scan.why}`]
      : [headline(scan.member, scan), ...details(scan).map((line) => `  ${line}`)];
  return lines.map((line) => line.replace(/\p{Cc}/gu, hexEscape)).join('\n');
}

function headline(
  member: string,
  { outcome, bytes, durationMs, comparedWith }: ScanResult,
): string {
  const compared = comparedWith.length > 0 ? comparedWith.join(', ') : 'no other member';
  const work = `${sizeText(bytes)} in ${durationText(Math.ceil(durationMs / 1000))}`;
  return `${member}: ${outcome === 'passed' ? outcome : outcome.toUpperCase()} (${work}, compared with ${compared})`;
}

function details(result: ScanResult): string[] {
  const { damaged, damagedCount, why, undecided, notCompared, damagedMembers } = result;
  const groups = Map.groupBy(damaged, ({ file }) => file);
  const busy = undecided.ranges.slice(0, SHOWN_BUSY).map(({ file, relation }) => relation ?? file);
  const more = undecided.ranges.length > SHOWN_BUSY ? ', and others' : '';
  return [
    ...[...groups.values()].map(describePlaces),
    ...(damagedCount > damaged.length
      ? [`Further damaged places: ${damagedCount - damaged.length}`]
      : []),
    ...(why === undefined ? [] : [`Incomplete: ${why}`]),
    ...damagedMembers.map((member) => `The comparison shows that ${member} is DAMAGED.`),
    ...notCompared.map(({ member, why: reason }) => `Not compared with ${member}: ${reason}`),
    ...(undecided.pages > 0
      ? [
          `Undecided: ${sizeText(undecided.pages * 8192)} were changing, in ${busy.join(', ')}${more}`,
        ]
      : []),
  ];
}
