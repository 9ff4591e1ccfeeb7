/** Reads the shutdown state from pg_control and computes the shutdown LSN (rule F4). */
import { within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { exists } from '../../base/files.ts';
import type { WalPoint } from '../../core/model/model.ts';
import { hasStandbyData } from '../../core/replica/identity.ts';
import { type Parts, readControl } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { type ControlHeader, readControlHeader } from '../wal/controlfile.ts';
import { shutdownCheckpointEnd } from '../wal/wal-math.ts';

/** Timeout for reading the state from pg_control, ms. */
const STATE_READ_MS = 500;
/** Minimum timeout for reading all of pg_control, ms. */
const CONTROL_MS = 2000;

/** Reads in progress, by data directory. Callers share one, because each read of a hung disk blocks a thread. */
const pendingReads = new Map<string, Promise<ControlHeader>>();

/** Returns null if the disk does not answer, so that the caller can still meet its deadline. */
export async function readControlState({ clock, places }: Parts): Promise<ControlHeader | null> {
  const { dataDir } = places;
  const glance =
    pendingReads.get(dataDir) ??
    readControlHeader(dataDir).finally(() => pendingReads.delete(dataDir));
  pendingReads.set(dataDir, glance);
  return await within(clock, STATE_READ_MS, 'pg_control', glance).catch(() => null);
}

/** Whether pg_control and standby.signal show a standby. Returns false if the disk does not answer. */
export async function filesShowStandby(parts: Parts): Promise<boolean> {
  const { clock, places } = parts;
  const signal = within(clock, STATE_READ_MS, 'standby.signal', exists(places.standbySignal));
  const [standbySignal, glance] = await Promise.all([
    signal.catch(() => false),
    readControlState(parts),
  ]);
  return (
    glance !== null && hasStandbyData({ standbySignal, control: { known: true, value: glance } })
  );
}

/** Returns whether the shutdown LSN could be read. */
export type ReportShutdownLsn = (timeoutMs: number) => Promise<boolean>;

/** Returns a function that reports the shutdown LSN if pg_control says "shut down". It never rejects. */
export function shutdownLsnReporter(
  parts: Parts,
  onShutDown: (end: WalPoint) => void,
): ReportShutdownLsn {
  return async (timeoutMs) => {
    try {
      const control = await readControl(
        parts,
        parts.places.dataDir,
        Math.max(CONTROL_MS, timeoutMs),
      );
      if (control.state !== 'shut down')
        throw new PostgresError(`the state in pg_control is "${control.state}"`);
      const lsn = shutdownCheckpointEnd(control);
      onShutDown({ timeline: control.timeline, lsn });
      return true;
    } catch (error) {
      parts.log('warning', `cannot determine the shutdown LSN: ${messageOf(error)}`);
      return false;
    }
  };
}
