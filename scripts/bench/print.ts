/** What the bench prints and writes: the table, notes, phases, JSON. */

import { cpus, loadavg } from 'node:os';
import { type DaemonUnderTest, hasQuorumMode } from './daemons.ts';
import type { Floor } from './floor.ts';
import { MACHINE_ROW_IDS } from './machines/rows.ts';
import { phaseLines, phases } from './phases.ts';
import type { Memory } from './proc.ts';
import { markdown } from './report.ts';
import type { Results } from './results.ts';
import type { RoundLogs } from './round-logs.ts';
import { type Row, rowOf } from './rows.ts';
import type { Summary } from './statistics.ts';

export interface Run {
  readonly daemons: readonly DaemonUnderTest[];
  readonly rows: readonly Row[];
  readonly rounds: number;
  /** Load averages before. */
  readonly loadBefore: string;
  /** Null where no row has to do with it. */
  readonly floor: Floor | null;
}

export const loadNow = (): string =>
  loadavg()
    .map((value) => value.toFixed(2))
    .join(' ');

/** Markdown, ready to be pasted. */
export function pageLines(run: Run, results: Results): string[] {
  const { daemons, rows, rounds } = run;
  const labels = daemons.map(({ label }) => label);
  const versions = daemons.map(({ label, version }) => `${label}: ${version}`).join('; ');
  return [
    `${new Date().toISOString().slice(0, 10)}; ${cpus().length} processors; load average ${run.loadBefore} before, ${loadNow()} after; ${versions}; ${rounds} rounds each, in turn.`,
    '',
    ...markdown(rows, labels, results),
    '',
    ...[
      ...floorNotes(run),
      ...notes(daemons, results),
      ...daemons.flatMap((daemon) => takeoverAndPoolerNotes(daemon, results)),
    ].map((note) => `- ${note}`),
  ];
}

function floorNotes({ floor }: Run): string[] {
  const text = (found: Summary | undefined): string =>
    found === undefined
      ? '–'
      : `${found.median.toFixed(2)} s (${found.min.toFixed(2)}–${found.max.toFixed(2)})`;
  if (floor === null) return [];
  return [
    `baseline, PostgreSQL without a daemon: from kill -9 to the next query ${text(floor.crash)}; from a fast stop to the first write on its promoted standby ${text(floor.handOver)}`,
  ];
}

/** What the numbers do not say by themselves. */
function notes(daemons: readonly DaemonUnderTest[], results: Results): string[] {
  return daemons.flatMap(({ label, lowest }) => {
    const lines: string[] = [];
    if (results.summary(label, 'death-lowest') !== undefined) {
      const { ttl, loop_wait, retry_timeout } = lowest;
      lines.push(
        `${label}, lowest settings: ttl ${ttl}, loop_wait ${loop_wait}, retry_timeout ${retry_timeout}`,
      );
    }
    for (const row of ['etcd-requests', 'machines-etcd-requests'] as const) {
      const requests = results.cell(label, row).samples.at(-1)?.details;
      if (requests === undefined) continue;
      const each = Object.entries(requests).map(([name, value]) => `${name} ${value.toFixed(1)}`);
      lines.push(`${label}, ${row} per node and minute in the last round: ${each.join(', ')}`);
    }
    const memory = results.cell(label, 'idle-memory').samples.at(-1);
    if (memory?.course !== undefined) lines.push(...courseLines(label, memory.course));
    const pss = memory?.details?.pss;
    if (pss !== undefined) lines.push(`${label}, PSS in the last round: ${pss.toFixed(0)} MB`);
    const { samples } = results.cell(label, 'health');
    const failed = samples.reduce((sum, { details }) => sum + (details?.failures ?? 0), 0);
    if (failed > 0) lines.push(`${label}: ${failed} health checks failed, and are counted too`);
    const checks = samples.at(-1)?.details;
    if (checks?.plainServer !== undefined) {
      const plain = Math.round(checks.plainServer).toLocaleString('en-US');
      lines.push(
        `${label}, health checks: in the last round an empty HTTP server of Node gave ${plain} 1/s under the same load`,
      );
    }
    return lines;
  });
}

function takeoverAndPoolerNotes(daemon: DaemonUnderTest, results: Results): string[] {
  const { label } = daemon;
  const lines: string[] = [];
  const rows = ['takeover-killed', 'takeover-frozen', ...MACHINE_ROW_IDS] as const;
  if (!hasQuorumMode(daemon) && rows.some((row) => results.summary(label, row) !== undefined)) {
    lines.push(`${label} has no quorum mode and ran with synchronous_mode: on instead`);
  }
  const { samples } = results.cell(label, 'switchover-pooler');
  const total = (name: string): number =>
    samples.reduce((sum, { details }) => sum + (details?.[name] ?? 0), 0);
  if (samples.length > 0) {
    lines.push(
      `${label}, ${samples.length} switchovers through PgBouncer: ${total('abortedClients')} pgbench clients aborted, ${total('failedStatements')} statements of the measuring client failed`,
    );
  }
  return lines;
}

export function phasesLines(
  { daemons, rows }: Run,
  results: Results,
  roundLogs: RoundLogs,
): string[] {
  return rows.flatMap(({ id, title }) =>
    daemons.flatMap(({ label }) => {
      const stories = results.stories(label, id);
      if (stories.length === 0) return [];
      return phaseLines(`${title}: ${label}`, phases(roundLogs.of(stories)));
    }),
  );
}

export function failureLines({ daemons, rows }: Run, results: Results): string[] {
  return rows.flatMap(({ id }) =>
    daemons.flatMap(({ label }) =>
      results.cell(label, id).failures.map((why) => `${label}, ${id}: ${why}`),
    ),
  );
}

/** All samples. */
export function json({ daemons, rows, floor }: Run, results: Results): string {
  const all = daemons.map((daemon) => ({
    ...daemon,
    rows: Object.fromEntries(
      rows.map(({ id }) => [
        id,
        {
          unit: rowOf(id).unit,
          ...results.cell(daemon.label, id),
          summary: results.summary(daemon.label, id),
        },
      ]),
    ),
  }));
  const at = new Date().toISOString();
  return `${JSON.stringify({ at, load: loadavg(), floor, daemons: all }, null, 2)}\n`;
}

function courseLines(label: string, course: readonly Memory[]): string[] {
  const of = (kind: keyof Memory): string => course.map((step) => step[kind].toFixed(0)).join(', ');
  return [
    `${label}, RSS through the last round: ${of('rss')} MB`,
    `${label}, of which anonymous memory: ${of('anonymous')} MB`,
  ];
}
