/** Runs pg_basebackup: its options, its progress and its retry. */

import type { JobStage } from '../../core/model/model.ts';
import { failureOf, type RunResult, run } from '../exec/run.ts';
import { BASEBACKUP_OWN, toolArguments } from '../exec/tool-options.ts';
import { KEEPALIVES, limitHint, localToolLimits, type Source } from '../exec/tool-progress.ts';
import { parseVersion } from '../exec/tools.ts';
import { type Parts, timeoutsOf } from '../parts.ts';
import { PostgresError, type Progress } from '../postgres.ts';
import { activityOf } from '../process/activity.ts';
import { toolLogin } from '../sql/conninfo.ts';
import { type Room, roomBeside } from './room.ts';
import { walFolderOf } from './tablespaces.ts';

const TRIES = 2;
const UNREADABLE_SOURCE = /ERROR: +could not (open|stat) .*: Permission denied/;
const NOT_EMPTY_HINT =
  '; if this member left that directory behind, "tenurectl reinit --force" removes PostgreSQL\'s files from it';

export interface BasebackupRequest {
  readonly parts: Parts;
  readonly source: Source;
  readonly progress: Progress;
  readonly signal: AbortSignal;
  readonly file: string;
  readonly chosen: readonly string[];
}

/** @param clear empties the targets before each attempt @throws PostgresError */
export async function copyFiles(
  request: BasebackupRequest,
  folder: string,
  clear: () => Promise<void>,
): Promise<void> {
  const { parts, signal } = request;
  const room = await roomBeside(parts.places, folder);
  const { cloneMs } = timeoutsOf(parts);
  const deadline = cloneMs && parts.clock.now() + cloneMs;
  for (let attempt = 1; !signal.aborted; attempt++) {
    await clear();
    const result = await runOnce(request, folder, room, deadline && deadline - parts.clock.now());
    if (signal.aborted) break;
    if (result.exitCode === 0) return;
    if (room.missing.aborted) throw new PostgresError(String(room.missing.reason));
    const failure = failureOf(result, cloneMs);
    if (result.stderr.includes('exists but is not empty'))
      throw new PostgresError(failure + NOT_EMPTY_HINT);
    if (UNREADABLE_SOURCE.test(result.stderr))
      throw new PostgresError(
        `${failure}; on ${request.source.upstream.name}, chown it to the owner of the data directory`,
      );
    if (result.timedOut) throw new PostgresError(failure + limitHint(result, 'clone_timeout'));
    if (attempt === TRIES) throw new PostgresError(failure);
    parts.log('warning', `retrying the clone: ${failure}`);
  }
  throw new PostgresError('the clone was cancelled');
}

async function runOnce(
  { parts, source, progress, signal, file, chosen }: BasebackupRequest,
  folder: string,
  room: Room,
  timeoutMs: number | undefined,
): Promise<RunResult> {
  const { pgpassPath, replication } = parts.options;
  let stage: 'checkpoint' | 'transfer' | 'other' = 'other';
  let phase = 'copying';
  let jobStage: JobStage = 'reading-source';
  let copied: number | undefined;
  let lines = 0;
  const report = (): void => progress(phase, copied, jobStage);
  report();
  const login = await toolLogin(pgpassPath, 'postgres', replication, source.upstream, KEEPALIVES);
  return await run({
    file,
    args: [`--pgdata=${folder}`, '-X', 'stream', `--dbname=${login.dsn}`, ...chosen],
    clock: parts.clock,
    timeoutMs,
    stallMs: timeoutsOf(parts).stallMs,
    signal: AbortSignal.any([signal, room.missing]),
    env: login.env,
    measure: (processes) => {
      if (stage === 'checkpoint') return source.liveness();
      // The child that streams WAL stays busy even when the transfer of files hangs.
      const watched = processes.filter(
        ({ pid, session }) => stage !== 'transfer' || pid === session,
      );
      return `${lines} ${activityOf(watched)}`;
    },
    onProgress: report,
    onLine: (line) => {
      lines += 1;
      if (line.includes('waiting for checkpoint')) stage = 'checkpoint';
      else if (/write-ahead log start point|^\s*[\d/]+ kB/.test(line)) stage = 'transfer';
      else if (line.includes('write-ahead log end point')) stage = 'other';
      const [, total, percent] = /^\s*\d+\/(\d+) kB \((\d+)%\)/.exec(line) ?? [];
      if (total !== undefined) room.needed(Number(total) * 1024);
      if (percent !== undefined) {
        phase = `copying: ${percent} %`;
        jobStage = 'reading-source';
        copied = Number(percent);
      } else if (line.includes(': syncing data to disk')) {
        phase = 'syncing the copy';
        jobStage = 'other';
      }
      report();
    },
  });
}

export async function basebackupVersion(parts: Parts): Promise<number | null> {
  const { tools, clock } = parts;
  const file = tools.find('pg_basebackup', null);
  const { stdout } = await run({ file, args: ['--version'], clock, ...localToolLimits(parts) });
  return parseVersion(stdout);
}

/** @throws PostgresError an option cannot be used */
export async function backupOptions(parts: Parts): Promise<string[]> {
  let given = configuredOptions(parts);
  const has = (name: string): boolean =>
    given.some((option) => option.split('=')[0] === `--${name}`);
  if (has('compress') && ((await basebackupVersion(parts)) ?? 15) < 15) {
    parts.log(
      'warning',
      'postgresql.basebackup: compress is ignored: it needs PostgreSQL 15 or later',
    );
    given = given.filter((option) => !option.startsWith('--compress='));
  }
  return [
    ...given,
    // A spread checkpoint makes the clone wait for minutes on a busy source.
    ...(has('checkpoint') ? [] : ['--checkpoint=fast']),
    ...(has('progress') ? [] : ['--progress']),
    // Announces each stage.
    ...(has('verbose') ? [] : ['--verbose']),
  ];
}

/** `waldir` of `postgresql.basebackup`. @throws PostgresError an option cannot be used */
export function configuredWalDir(parts: Parts): string | null {
  return (
    configuredOptions(parts)
      .flatMap((option) => walFolderOf(option) ?? [])
      .at(-1) ?? null
  );
}

function configuredOptions({ configuration, options }: Parts): string[] {
  const chosen = configuration.settings.replicaCreation?.basebackup ?? options.basebackup;
  return toolArguments('postgresql.basebackup', chosen, BASEBACKUP_OWN);
}
