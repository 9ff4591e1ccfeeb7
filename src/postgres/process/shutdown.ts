/** What pg_control says of a shutdown, and where the last record of it ends (rule F4). */
import { within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { exists } from '../../base/files.ts';
import type { WalPoint } from '../../core/model/model.ts';
import { standsBy } from '../../core/replica/identity.ts';
import { type Parts, readControl } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { type ControlGlance, glanceAtControl } from '../wal/controlfile.ts';
import { shutdownCheckpointEnd } from '../wal/wal-math.ts';

/** For one look at pg_control, ms. */
const GLANCE_MS = 500;
/** The least time for reading all of it, ms. */
const CONTROL_MS = 2000;

/** By data directory. One at a time: on a disk that hangs each holds a thread for ever. */
const looking = new Map<string, Promise<ControlGlance>>();

/** Null: no answer from the disk, which must not keep the deadline from coming. */
export async function lookAtControl({ clock, places }: Parts): Promise<ControlGlance | null> {
  const { dataDir } = places;
  const glance =
    looking.get(dataDir) ?? glanceAtControl(dataDir).finally(() => looking.delete(dataDir));
  looking.set(dataDir, glance);
  return await within(clock, GLANCE_MS, 'pg_control', glance).catch(() => null);
}

/** By pg_control and standby.signal. False: no, or no answer from the disk. */
export async function saysStandby(parts: Parts): Promise<boolean> {
  const { clock, places } = parts;
  const signal = within(clock, GLANCE_MS, 'standby.signal', exists(places.standbySignal));
  const [standbySignal, glance] = await Promise.all([
    signal.catch(() => false),
    lookAtControl(parts),
  ]);
  return glance !== null && standsBy({ standbySignal, control: { known: true, value: glance } });
}

/** Returns whether the shutdown LSN could be read. */
export type Tell = (glance: ControlGlance, timeoutMs: number) => Promise<boolean>;

/** Tells where the shutdown checkpoint ends: once, when a glance has seen that there is one. Never rejects. */
export function teller(parts: Parts, onShutDown: (end: WalPoint) => void): Tell {
  return async (glance, timeoutMs) => {
    try {
      const control = await readControl(
        parts,
        parts.places.dataDir,
        Math.max(CONTROL_MS, timeoutMs),
      );
      if (control.state !== glance.state)
        throw new PostgresError(
          `the state in pg_control changed from "${glance.state}" to "${control.state}" between two reads`,
        );
      const lsn = shutdownCheckpointEnd(control.checkpointLsn, control.walSegmentSize);
      onShutDown({ timeline: control.timeline, lsn });
      return true;
    } catch (error) {
      parts.log('warning', `cannot determine the shutdown LSN: ${messageOf(error)}`);
      return false;
    }
  };
}
