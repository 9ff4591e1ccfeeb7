/** Making a diverged node a standby again with pg_rewind (C-5.14, rules S7, S8). */
import { readdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { parseLsn } from '../core/lsn.ts';
import type { Upstream } from '../core/model.ts';
import { dataVersion } from './connect.ts';
import { toolLogin } from './conninfo.ts';
import type { ControlData } from './controlfile.ts';
import { isMissing, messageOf } from './disk.ts';
import { endOrphans } from './ending.ts';
import { removeSignals, writeStandbySignal } from './files.ts';
import { ctlTimeout, databaseOf, type Parts, readControl, toolFor } from './parts.ts';
import { NotBegun, PostgresError, type Progress } from './postgres.ts';
import { NotWhole, refuseShortWal, refuseUnreplayed } from './rewind-gaps.ts';
import { type TimelineCorrection, timelineCorrection } from './rewind-timeline.ts';
import { failureOf, type RunResult, run, runOrThrow } from './run.ts';
import { REWIND_OWN, toolArguments } from './tooloptions.ts';

/** Longer than any rewind: one that is ended half-way has to be followed by a clone. */
const REWIND_MS = 24 * 3_600_000;
/** A leader whose sessions are read-only unless they say otherwise, as before a migration, is none to `target_session_attrs`. */
const SESSION_SETTINGS = '-c statement_timeout=0 -c default_transaction_read_only=off';
/** Before it says this, pg_rewind has changed nothing. */
const BEGUN = /rewinding from last common checkpoint at ([0-9A-F]+\/[0-9A-F]+)/;
/** libpq's words for a source that is not there, is only starting, turns it away, or has just gone. */
const NO_SOURCE =
  /connection to server|could not (?:connect to server|translate host name)|server closed the connection|terminating connection/;

/**
 * The server must be stopped.
 * @throws NotBegun it could not be tried, or found nobody to rewind to
 * @throws PostgresError it failed; the marker is left when the data directory was touched, or is not whole
 */
export async function rewindServer(
  parts: Parts,
  from: Upstream,
  progress: Progress,
): Promise<void> {
  const { places, markers, options, clock } = parts;
  const file = await toolFor(parts, 'pg_rewind');
  if ((await parts.postmaster.look()).kind !== 'none') {
    throw new PostgresError('rewind: PostgreSQL runs in the data directory');
  }
  await endOrphans(parts, ctlTimeout(options));
  await markers.begin({
    kind: 'rewind',
    startedAt: clock.wall().toISOString(),
    from: `${from.host}:${from.port}`,
    folder: null,
    swapping: false,
    incarnation: null,
    replaces: null,
  });
  let result: RunResult;
  // Hours of output may come after it, from pg_rewind and from a restore_command: the end of that says nothing of it.
  let begunAt: string | undefined;
  let control: ControlData;
  let correction: TimelineCorrection | null = null;
  try {
    control = await prepare(parts, from);
    correction = await timelineCorrection(parts, control, from);
    await correction?.apply();
    progress('pg_rewind');
    result = await runRewind(parts, file, from, (line) => {
      if (begunAt !== undefined) return;
      begunAt = BEGUN.exec(line)?.[1];
      if (begunAt !== undefined) progress('pg_rewind: copying');
    });
  } catch (error) {
    await correction?.undo();
    await restoreStandby(parts);
    if (error instanceof NotWhole) throw error;
    await markers.end();
    throw new NotBegun(`rewind: ${messageOf(error)}`, { cause: error });
  }
  await correction?.undo();
  await restoreStandby(parts);
  if (result.exitCode !== 0) {
    const why = failureOf(result, REWIND_MS);
    if (begunAt !== undefined) throw new PostgresError(why);
    await markers.end();
    throw NO_SOURCE.test(result.stderr) ? new NotBegun(why) : new PostgresError(why);
  }
  if (begunAt !== undefined) refuseUnreplayed(control, parseLsn(begunAt));
  await removeSlots(places.dataDir);
  await parts.configuration.restoreCopies();
  await parts.configuration.write({ role: 'standby', upstream: from });
  await markers.end();
  parts.log(
    'info',
    `pg_rewind: ${(result.stderr || result.stdout).trim().split('\n').at(-1) ?? 'done'}`,
  );
}

/**
 * pg_rewind wants a clean shutdown and makes one by a server of its own, which refuses to be a
 * standby and reads only the configuration file. Where it would not find that file, it is done for it.
 * @returns pg_control as it was found
 * @throws NotWhole
 */
async function prepare(parts: Parts, from: Upstream): Promise<ControlData> {
  const { places, options, configuration, clock } = parts;
  configuration.required = null;
  // A primary's file has no restore_command; without standby.signal a standby's makes no standby.
  const archived = await hasArchive(parts);
  await configuration.write(archived ? { role: 'standby', upstream: null } : { role: 'primary' });
  const control = await readControl(parts, places.dataDir, ctlTimeout(options));
  if (control.state === 'shut down' || control.state === 'shut down in recovery') return control;
  await refuseShortWal(parts, control, from);
  await removeSignals(places);
  if (await findsFile(parts)) return control;
  await runOrThrow({
    file: await toolFor(parts, 'postgres'),
    args: ['--single', '-D', places.dataDir, '-c', `config_file=${places.conf}`, 'template1'],
    clock,
    timeoutMs: REWIND_MS,
  });
  return control;
}

/** Before version 15 pg_rewind cannot be told where the configuration is: it has to be in the data directory. */
async function findsFile({ places }: Parts): Promise<boolean> {
  return (await dataVersion(places)) >= 15 || dirname(places.conf) === places.dataDir;
}

/** WAL that is gone from pg_wal can be had back, and pg_rewind finds the file that says how (C-5.14, field D49). */
async function hasArchive(parts: Parts): Promise<boolean> {
  const { recoveryConf } = parts.configuration;
  const command = Object.entries(recoveryConf).find(
    ([name]) => name.toLowerCase() === 'restore_command',
  )?.[1];
  return command !== undefined && command.trim() !== '' && (await findsFile(parts));
}

async function runRewind(
  parts: Parts,
  file: string,
  from: Upstream,
  onLine: (line: string) => void,
): Promise<RunResult> {
  const { options, places, clock, configuration } = parts;
  const user = options.rewind ?? options.superuser;
  const source = await toolLogin(options.pgpassPath, databaseOf(options), user, from, [
    ['target_session_attrs', 'read-write'],
  ]);
  const version = await dataVersion(places);
  const chosen = configuration.settings.making?.rewind;
  return await run({
    file,
    args: [
      '-D',
      places.dataDir,
      '--source-server',
      source.dsn,
      ...(version >= 15 ? [`--config-file=${places.conf}`] : []),
      ...toolArguments('postgresql.rewind', chosen, REWIND_OWN),
      ...((await hasArchive(parts)) ? ['--restore-target-wal'] : []),
    ],
    clock,
    timeoutMs: REWIND_MS,
    env: { ...source.env, PGOPTIONS: SESSION_SETTINGS },
    onLine,
  });
}

/** It was about to become one, whatever happened (S8). */
async function restoreStandby(parts: Parts): Promise<void> {
  await writeStandbySignal(parts.places);
}

/** Slots that hold WAL of another life: members' slots are made anew. */
async function removeSlots(dataDir: string): Promise<void> {
  const folder = join(dataDir, 'pg_replslot');
  const names = await readdir(folder).catch((error: unknown) => {
    if (isMissing(error)) return [];
    throw error;
  });
  for (const name of names) await rm(join(folder, name), { recursive: true, force: true });
}
