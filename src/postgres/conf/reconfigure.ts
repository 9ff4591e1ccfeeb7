/** New configuration for a server that runs: files and a reload, in their turn and with a deadline (queue.ts). */

import { signalProcess } from '../../base/proc.ts';
import type { Upstream } from '../../core/model/model.ts';
import { ctlTimeout, type Parts, readControl } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { ensureOwnSlot } from '../process/start.ts';
import { endFormerReceiver, endReceiver } from '../replication/receiver.ts';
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
  if (!(await write()) || !configuration.unjudged) return;
  await configuration.validate(left());
  await write();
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

/** @returns false: there is no server that runs; its files are written when it starts, as its role is known then */
async function rewrite(parts: Parts): Promise<boolean> {
  const { configuration, postmaster } = parts;
  if (!(await configuration.writable())) return false;
  await postmaster.look();
  const running = postmaster.current();
  if (running === null) return false;
  const as = await configuration.current();
  if (as.role === 'standby') await learnRequired(parts);
  const changed = await configuration.writeNow(as, { look: false });
  if (changed || configuration.reloadRequested) signalProcess(running, 'SIGHUP');
  configuration.reloadRequested = false;
  return true;
}

/** @returns whether anything changed @throws PostgresError, TimeoutError */
export async function followUpstream(parts: Parts, upstream: Upstream | null): Promise<boolean> {
  const { queue } = parts.configuration;
  const what = `setting the upstream to ${upstream?.name ?? 'none'}`;
  const changed = await queue.take(what, CHANGE_MS, async () => await pointAt(parts, upstream));
  if (!upstream?.host) await endReceiver(parts);
  // Asked for again: by now it would be there.
  else if (!changed) await endFormerReceiver(parts, upstream);
  return changed;
}

async function pointAt(parts: Parts, upstream: Upstream | null): Promise<boolean> {
  const { configuration, postmaster, places } = parts;
  await postmaster.look();
  const running = postmaster.current();
  if (running === null)
    throw new PostgresError('cannot change the upstream: PostgreSQL is not running');
  const before = await configuration.current();
  const old = before.role === 'standby' ? before.upstream : null;
  const moved = upstream?.host !== old?.host || upstream?.port !== old?.port;
  if (upstream !== null && moved) await ensureOwnSlot(parts, upstream);
  // Asked again and again while a standby does not stream: with the same upstream nothing new is to be learnt.
  const timeline = moved ? await learnRequired(parts) : null;
  // Our stub of a number that the upstream has really used would keep its history from being fetched.
  if (timeline !== null) await removeStubs(places.wal, timeline);
  const changed = await configuration.writeNow({ role: 'standby', upstream }, { look: false });
  if (changed) signalProcess(running, 'SIGHUP');
  return changed;
}

/** What a standby's settings may not be below. @returns the timeline that it recovers along */
async function learnRequired(parts: Parts): Promise<number> {
  const { configuration, places, options } = parts;
  const control = await readControl(parts, places.dataDir, ctlTimeout(options));
  configuration.required = control.required;
  return recoveryTimeline(control);
}
