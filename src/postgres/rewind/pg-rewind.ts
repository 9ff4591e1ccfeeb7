/** Runs pg_rewind and follows its output, to know whether it has changed the data directory. */
import { resolve } from 'node:path';
import { parseLsn } from '../../core/model/lsn.ts';
import type { JobStage } from '../../core/model/model.ts';
import { commandEnvironment, type RunResult, run } from '../exec/run.ts';
import { REWIND_OWN, toolArguments } from '../exec/tool-options.ts';
import { KEEPALIVES, type Source } from '../exec/tool-progress.ts';
import type { Credentials } from '../options.ts';
import { databaseOf, type Parts, timeoutsOf, toolFor } from '../parts.ts';
import type { Progress } from '../postgres.ts';
import { activityOf } from '../process/activity.ts';
import { dataVersion } from '../sql/connect.ts';
import { toolLogin } from '../sql/conninfo.ts';

/** With default_transaction_read_only, `target_session_attrs` would take a primary for a standby. */
const SESSION_SETTINGS = '-c statement_timeout=0 -c default_transaction_read_only=off';
const COMMON_CHECKPOINT =
  /rewinding from last common checkpoint at ([0-9A-F]+\/[0-9A-F]+)(?: on timeline (\d+))?/;
const NEEDED = /need to copy (\d+) MB \(total source directory size is (\d+) MB\)/;
const COPIED = /^\s*\d+\/\d+ kB \((\d+)%\) copied/;

/** In order, each with the `--progress` message that starts it. */
const STAGES = [
  ['listing', 'reading source file list'],
  ['reading', 'reading target file list'],
  ['copying', ': need to copy '],
  ['syncing', 'syncing target data directory'],
] as const;

/** Read line by line: hours of output may follow the lines that matter. */
export class RewindOutput {
  stage: (typeof STAGES)[number][0] | null = null;
  commonCheckpointLsn: number | null = null;
  commonCheckpointTimeline: number | null = null;
  percent: number | undefined;
  /** For the log, once pg_rewind has chosen what to copy. */
  copied: string | null = null;

  read(line: string): void {
    const percent = COPIED.exec(line)?.[1];
    if (percent !== undefined) this.percent = Number(percent);
    const [, needed, total] = NEEDED.exec(line) ?? [];
    if (needed !== undefined) this.copied = `copied ${needed} of ${total} MB`;
    const [, lsn, timeline] = COMMON_CHECKPOINT.exec(line) ?? [];
    if (lsn !== undefined) this.commonCheckpointLsn = parseLsn(lsn);
    if (timeline !== undefined) this.commonCheckpointTimeline = Number(timeline);
    this.stage = STAGES.find(([, message]) => line.includes(message))?.[0] ?? this.stage;
  }

  /** Without progress messages, anything may have happened once the common checkpoint was found. */
  get mayHaveWritten(): boolean {
    if (this.stage === null) return this.commonCheckpointLsn !== null;
    return this.stage === 'copying' || this.stage === 'syncing';
  }

  get phase(): string {
    if (this.stage === 'syncing') return 'syncing the data directory';
    return this.stage === 'copying' ? 'pg_rewind: copying' : 'pg_rewind';
  }

  get jobStage(): JobStage {
    return this.stage === 'syncing' ? 'other' : 'reading-source';
  }
}

export interface RewindRequest {
  readonly parts: Parts;
  readonly source: Source;
  readonly progress: Progress;
  readonly signal: AbortSignal;
}

export function rewindOptions({ configuration: { settings } }: Parts): readonly string[] {
  return toolArguments('postgresql.rewind', settings.replicaCreation?.rewind, REWIND_OWN);
}

export async function runRewind(
  { parts, source, progress, signal }: RewindRequest,
  flags: readonly string[],
  output: RewindOutput = new RewindOutput(),
): Promise<RunResult> {
  const { options, places, clock } = parts;
  const login = await toolLogin(
    resolve(options.pgpassPath),
    databaseOf(options),
    withAbsolutePaths(options.rewind ?? options.superuser),
    source.upstream,
    [['target_session_attrs', 'read-write'], ...KEEPALIVES],
  );
  const { stallMs, rewindMs } = timeoutsOf(parts);
  progress(output.phase, undefined, output.jobStage);
  return await run({
    file: resolve(await toolFor(parts, 'pg_rewind')),
    args: [
      '-D',
      places.dataDir,
      '--source-server',
      login.dsn,
      '--progress',
      '--no-ensure-shutdown',
      ...((await dataVersion(places)) >= 15 ? [`--config-file=${places.conf}`] : []),
      ...rewindOptions(parts),
      ...flags,
    ],
    // restore_command expects the working directory and the variables that the server gives it.
    cwd: places.dataDir,
    env: { ...commandEnvironment(), ...login.env, PGOPTIONS: SESSION_SETTINGS },
    clock,
    signal,
    stallMs,
    timeoutMs: rewindMs,
    measure: (processes) =>
      output.stage === 'listing' ? source.liveness() : activityOf(processes),
    onProgress: () => progress(output.phase, output.percent, output.jobStage),
    onLine: (line) => {
      output.read(line);
      progress(output.phase, output.percent, output.jobStage);
    },
  });
}

function withAbsolutePaths(user: Credentials): Credentials {
  const resolved = { ...user };
  for (const name of ['sslcert', 'sslkey', 'sslrootcert', 'sslcrl', 'sslcrldir'] as const) {
    const path = user[name];
    if (path && path !== 'system') resolved[name] = resolve(path);
  }
  return resolved;
}
