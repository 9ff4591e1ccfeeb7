/** Reconfigures a running server: writes the files through the queue (queue.ts) and reloads. */

import { signalProcess } from '../../base/proc.ts';
import type { Upstream } from '../../core/model/model.ts';
import { ctlTimeout, type Parts, readControl } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { ensureOwnSlot } from '../process/start.ts';
import { terminateReceiver, terminateStaleReceiver } from '../replication/receiver.ts';
import { stopBlockedSync } from '../replication/slot-sync.ts';
import { recoveryTimeline } from '../wal/controlfile.ts';
import { removeStubs } from '../wal/history.ts';
import { overridesStandbyNames } from './auto-conf.ts';
import { CHANGE_MS } from './queue.ts';

/** Writes the settings that are in force for the role that the server has. @throws PostgresError, TimeoutError */
export async function applySettings(parts: Parts): Promise<void> {
  const { configuration, clock } = parts;
  const deadline = clock.now() + CHANGE_MS;
  const left = (): number => Math.max(1, deadline - clock.now());
  const write = async (): Promise<boolean> =>
    await configuration.queue.take(
      'applying new settings',
      left(),
      async () => await rewrite(parts),
    );
  if (!(await write()) || !configuration.needsValidation) return;
  await configuration.validate(left());
  await write();
}

/** Does nothing unless they have changed. @throws PostgresError, TimeoutError */
export async function applyTemporarySettings(parts: Parts): Promise<void> {
  const { configuration, session } = parts;
  const { version, applied } = configuration.temporary;
  // They stay due until the server answers, because a start may have written its files already.
  if (version === applied || !configuration.hasSettings || !session.connected) return;
  // On a full disk, an earlier attempt may have failed between its write and its reload.
  configuration.reloadRequested = true;
  await applySettings(parts);
  configuration.temporary.applied = version;
}

/**
 * For a standby. A promotion removes the override too, but if it is empty the promotion then has to wait for a
 * restartpoint.
 * @throws PostgresError, TimeoutError
 */
export async function resetStandbyNames(parts: Parts): Promise<void> {
  if (parts.configuration.settings.synchronous && (await overridesStandbyNames(parts.places)))
    await applySettings(parts);
}

/** @returns false if no server is running; the files are then written at the next start, when the role is known */
async function rewrite(parts: Parts): Promise<boolean> {
  const { configuration, postmaster } = parts;
  if (!(await configuration.writable())) return false;
  await postmaster.find();
  const running = postmaster.current();
  if (running === null) return false;
  const as = await configuration.current();
  if (as.role === 'standby') await loadRequiredSettings(parts);
  const changed = await configuration.writeNow(as, { validateNow: false });
  if (changed || configuration.reloadRequested) signalProcess(running, 'SIGHUP');
  configuration.reloadRequested = false;
  return true;
}

/** @returns whether anything changed @throws PostgresError, TimeoutError */
export async function followUpstream(parts: Parts, upstream: Upstream | null): Promise<boolean> {
  const { queue } = parts.configuration;
  const what = `setting the upstream to ${upstream?.name ?? 'none'}`;
  const changed = await queue.take(what, CHANGE_MS, async () => await pointAt(parts, upstream));
  if (changed) await stopBlockedSync(parts);
  if (!upstream?.host) await terminateReceiver(parts);
  // The upstream was already configured, so the walreceiver should have switched by now.
  else if (!changed) await terminateStaleReceiver(parts, upstream);
  return changed;
}

async function pointAt(parts: Parts, upstream: Upstream | null): Promise<boolean> {
  const { configuration, postmaster, places } = parts;
  await postmaster.find();
  const running = postmaster.current();
  if (running === null)
    throw new PostgresError('cannot change the upstream: PostgreSQL is not running');
  const before = await configuration.current();
  const old = before.role === 'standby' ? before.upstream : null;
  const moved = upstream?.host !== old?.host || upstream?.port !== old?.port;
  // Every member keeps slots for the others, so the walreceiver does not wait for this login, which takes ten round trips.
  const slot = upstream !== null && moved ? ensureOwnSlot(parts, upstream) : null;
  // This is called repeatedly while a standby does not stream, so read pg_control only for a new upstream.
  const timeline = moved ? await loadRequiredSettings(parts) : null;
  // A local stub would prevent fetching the real history of a timeline that the upstream has used.
  if (timeline !== null) await removeStubs(places.wal, timeline);
  const changed = await configuration.writeNow(
    { role: 'standby', upstream },
    { validateNow: false },
  );
  if (changed) signalProcess(running, 'SIGHUP');
  await slot;
  return changed;
}

/**
 * Loads a standby's minimum settings from pg_control.
 * @returns the recovery timeline
 */
async function loadRequiredSettings(parts: Parts): Promise<number> {
  const { configuration, places, options } = parts;
  const control = await readControl(parts, places.dataDir, ctlTimeout(options));
  configuration.required = control.required;
  return recoveryTimeline(control);
}
