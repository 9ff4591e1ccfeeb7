/**
 * Bootstraps with a custom method, such as restoring a backup. The method fills the data directory, and PostgreSQL
 * recovers as configured and becomes a primary.
 */

import { access, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { escapeIdentifier } from 'pg';
import { succeeds } from '../../base/attempt.ts';
import { fileMode, readIfThere, removeIfThere, writeAtomically } from '../../base/files.ts';
import { signalProcess } from '../../base/proc.ts';
import { isRecoverySetting, settingsIn } from '../conf/conftext.ts';
import { writeStandbySignal } from '../conf/files.ts';
import { methodLimits } from '../exec/tool-progress.ts';
import type { BootstrapMethod } from '../options.ts';
import { type Parts, readControl, timeoutsOf } from '../parts.ts';
import { PostgresError, type Progress } from '../postgres.ts';
import { startServer } from '../process/start.ts';
import { stopServer } from '../process/stop.ts';
import { localTarget } from '../sql/connect.ts';
import { runMethod } from './methods.ts';
import { syncEachFile } from './syncfs.ts';

/** Recovery may replay the whole archive, so in practice only cancellation limits it. */
const RECOVERY_MS = 20 * 24 * 3_600_000;
/** Interval between checks for the end of recovery. */
const POLL_MS = 1000;
const QUERY_MS = 2000;

/** @throws PostgresError if the method failed or left no cluster */
export async function runBootstrapMethod(
  parts: Parts,
  { program }: BootstrapMethod,
  progress: Progress,
  signal: AbortSignal,
): Promise<void> {
  const { options, places } = parts;
  for (const folder of [places.dataDir, places.configDir])
    await mkdir(folder, { recursive: true, mode: 0o700 });
  progress(`running ${program.name}`);
  await runMethod(
    parts,
    program,
    [
      ['scope', options.scope],
      ['datadir', places.dataDir],
    ],
    {
      signal,
      limits: methodLimits(parts),
      onLine: (line) => progress(`${program.name}: ${line}`),
    },
  );
  if (!(await succeeds(access(join(places.dataDir, 'PG_VERSION')))))
    throw new PostgresError(
      `${program.name} exited with code 0 but left no cluster in ${places.dataDir}`,
    );
  // PostgreSQL syncs a data directory at its start only after a crash, and the program may not have (S8).
  progress('syncing the copy');
  await syncEachFile({ parts, folder: places.dataDir, signal });
}

/**
 * Starts the restored cluster. Its passwords may be another cluster's, so until the roles are set only the daemon
 * may connect, locally and without a password. Returns a function that restores the normal rules.
 */
export async function startRestored(
  parts: Parts,
  method: BootstrapMethod,
  progress: Progress,
  signal: AbortSignal,
): Promise<() => Promise<void>> {
  const { configuration, places } = parts;
  const { settings } = configuration;
  const mode = await fileMode(places.dataDir);
  const before = settings.pgHba === null ? await readIfThere(places.hba) : null;
  // Role-specific pg_hba rules and the user's hba_file would override the temporary rules.
  const { hba_file: _own, ...parameters } = settings.parameters;
  const { byRole: _rules, ...rest } = settings;
  configuration.settings = { ...rest, parameters, pgHba: await superuserOnlyRules(parts) };
  const recovery = await recoverySettings(parts, method);
  if (recovery !== null) {
    await recover(parts, recovery, progress, signal);
    // Recovery targets and hot_standby change only with a restart; until then each reload would log errors.
    progress('restarting after recovery');
    await stopServer(parts, {
      mode: 'fast',
      becomeStandby: false,
      timeoutMs: timeoutsOf(parts).stallMs,
    });
  }
  await startServer(parts, {
    as: 'primary',
    upstream: null,
    // A disk snapshot needs crash recovery.
    timeoutMs: RECOVERY_MS,
    progress,
    signal,
  });
  return async () => {
    configuration.settings = settings;
    configuration.required = null;
    if (before !== null) await writeAtomically(places.hba, before, mode);
    await configuration.write({ role: 'primary' });
    const running = parts.postmaster.current();
    if (running !== null) signalProcess(running, 'SIGHUP');
  };
}

/**
 * Returns a function that restores the current settings and pg_hba rules, so that a failed bootstrap does not
 * leave its temporary rules behind.
 */
export async function saveAccessRules({
  configuration,
  places,
}: Parts): Promise<() => Promise<void>> {
  const { settings } = configuration;
  const outside = places.configDir === places.dataDir ? null : await readIfThere(places.hba);
  return async () => {
    configuration.settings = settings;
    if (outside !== null)
      await writeAtomically(places.hba, outside, await fileMode(places.configDir));
  };
}

async function superuserOnlyRules({ options, places, listen }: Parts): Promise<readonly string[]> {
  const user = escapeIdentifier(options.superuser.username);
  const target = await localTarget(places, listen, options.useUnixSocket ?? false, undefined);
  // A host name may resolve to any local address; `localhost` is often ::1.
  const address = /^[\d.]+$/.test(target.host)
    ? `${target.host}/32`
    : target.host.includes(':')
      ? `${target.host}/128`
      : 'samehost';
  return [`local all ${user} trust`, `host all ${user} ${address} trust`];
}

/** Returns null if the server is to start as a primary without recovery settings. */
async function recoverySettings(
  { places }: Parts,
  { recoveryConf, keepRecoveryConf }: BootstrapMethod,
): Promise<Readonly<Record<string, string>> | null> {
  const auto = join(places.dataDir, 'postgresql.auto.conf');
  const text = keepRecoveryConf ? ((await readIfThere(auto)) ?? '') : '';
  const found = Object.entries(settingsIn(text)).filter(([name]) => isRecoverySetting(name));
  const settings = { ...Object.fromEntries(found), ...recoveryConf };
  if (Object.keys(settings).length === 0) return null;
  // The default action would pause at the target indefinitely.
  return { recovery_target_action: 'promote', ...settings };
}

async function recover(
  parts: Parts,
  settings: Readonly<Record<string, string>>,
  progress: Progress,
  signal: AbortSignal,
): Promise<void> {
  const { configuration, places, clock, session } = parts;
  await startServer(parts, {
    as: 'primary',
    upstream: null,
    timeoutMs: RECOVERY_MS,
    // With hot_standby off, the start lasts until recovery ends.
    progress: (phase) => progress(`recovery: ${phase}`),
    signal,
    prepare: async (write) => {
      const control = await readControl(parts);
      configuration.required = control.required;
      await write({ role: 'recovering', settings });
      await writeFile(places.recoverySignal, '', { mode: 0o600 });
      // A backup of a standby has this file. It overrides recovery.signal, and recovery would never end.
      await removeIfThere(places.standbySignal);
    },
  });
  progress('recovering');
  for (;;) {
    const row = await session
      .query('SELECT pg_is_in_recovery() AS recovery', QUERY_MS)
      .then(([first]) => first)
      .catch(() => undefined);
    if (row?.recovery === 'f') return;
    if (signal.aborted) throw new PostgresError('the recovery was cancelled');
    if (parts.postmaster.current() === null) {
      // As a standby without an upstream, the directory is harmless until it is set aside.
      await writeStandbySignal(places);
      throw new PostgresError('PostgreSQL exited during recovery; see its log');
    }
    await clock.wait(POLL_MS, signal);
  }
}
