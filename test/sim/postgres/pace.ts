/** How fast a simulated machine flushes and gets a processor, and the daemon's real `PaceMeter` on it. */
import type { Clock } from '../../../src/base/clock.ts';
import type { PostgresFacts } from '../../../src/core/model/model.ts';
import { type Counters, PaceMeter } from '../../../src/postgres/probe/pace-meter.ts';
import type { Machine } from '../world.ts';

/** Between two disk probes, with the shipped `hang_timeout`. */
const PROBE_MS = { primary: 1000, standby: 3300 };
/** The share of the time in which the daemon runs. */
const RUNS = 0.02;

export interface Speed {
  readonly flushMs: number;
  readonly cpuWaitRatio: number;
  /** The machine is slow because of the work that it does. */
  readonly busy: boolean;
}

export const FAST: Speed = { flushMs: 3, cpuWaitRatio: 0.1, busy: false };

export class SimPace {
  /** The daemon measures. Only a schedule with a sickness turns that on, so that the others keep their order of events. */
  watched = false;
  speed: () => Speed = () => FAST;
}

/** Returns a function that gives the latest measurements. */
export function watchPace(
  { server }: Machine,
  clock: Clock,
  wake: (why: string) => void,
): () => Pick<PostgresFacts, 'pace'> {
  const totals = { requests: 0, waitMs: 0, ranMs: 0, postgresMs: 0 };
  const counters: Counters = {
    disk: () => ({ requests: totals.requests, bytes: 8192 * totals.requests }),
    daemonCpu: () => ({ ranMs: totals.ranMs, waitedMs: totals.waitMs }),
    postgresCpuMs: () => totals.postgresMs,
  };
  const meter = new PaceMeter(clock, counters, wake);
  let pendingSince: number | null = null;
  let running = false;
  async function probe(): Promise<void> {
    for (;;) {
      const pauseMs = server.serves ? PROBE_MS.primary : PROBE_MS.standby;
      await clock.wait(pauseMs);
      const { flushMs, cpuWaitRatio, busy } = server.pace.speed();
      pendingSince = clock.now();
      await clock.wait(flushMs);
      pendingSince = null;
      const ms = pauseMs + flushMs;
      totals.requests += ms * (busy ? 2 : 0.005);
      totals.postgresMs += ms * (busy ? 1.5 : 0.03);
      totals.ranMs += ms * RUNS;
      totals.waitMs += ms * RUNS * cpuWaitRatio;
      if (server.alive) meter.flushed({ device: 0, ms: flushMs, withoutDiskMs: 0 });
    }
  }
  return () => {
    if (!server.pace.watched) return {};
    if (!running) void probe();
    running = true;
    if (!server.alive) meter.reset();
    return meter.facts(pendingSince);
  };
}
