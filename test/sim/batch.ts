/** Runs schedules one after the other in this thread. */

import type { FaultKind } from './fault-kinds.ts';
import { generate, type Modes, SAMPLE_MODES, type Schedule } from './schedule.ts';
import { type Outcome, Simulation } from './simulation.ts';
import { slotSchedule } from './slots/schedules.ts';
import { SimSites } from './standby-cluster/sim-sites.ts';
import { survivorSchedule } from './survivor-schedules.ts';
import { swarm } from './swarm.ts';
import { takeoverSchedule } from './takeover-schedules.ts';
import { count, newTotals, type Totals } from './totals.ts';

export interface Batch {
  /** Schedule number i has the seed `<seed>-<i>`. */
  readonly seed: string;
  readonly nodes: readonly [number, number];
  readonly kinds: readonly FaultKind[];
  readonly modes?: Partial<Modes>;
  /** In place of kinds and modes: a few kinds that each seed draws for itself. */
  readonly swarm?: boolean;
  /** In place of kinds and modes: short schedules around one takeover. */
  readonly takeovers?: boolean;
  /** In place of kinds and modes: the primary's machine stays down. */
  readonly survivors?: boolean;
  /** Every third seed uses the mode of config.example.yaml; every second of those is a survivor schedule. */
  readonly sampleShare?: boolean;
  /** Ends after this many violations. */
  readonly mostViolations: number;
}

let running: Simulation | SimSites | null = null;
let listening = false;

/** One schedule. Errors that reach nobody count as violations of the run that is on. */
export async function simulate(schedule: Schedule, recording = false): Promise<Outcome> {
  if (!listening) process.on('unhandledRejection', (reason) => running?.unhandled(reason));
  listening = true;
  running = new (schedule.modes.standbyCluster ? SimSites : Simulation)(schedule, recording);
  const { stackTraceLimit } = Error;
  // Errors that are part of the game come by the thousand, and a violation is run again for its story.
  if (!recording) Error.stackTraceLimit = 0;
  try {
    return await running.run();
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
    running = null;
  }
}

/** The one with exactly this seed. */
export function scheduleOf(batch: Batch, seed: string): Schedule {
  const { nodes, kinds, modes } = batch;
  if (batch.takeovers === true) return takeoverSchedule(seed, nodes);
  if (batch.survivors === true) return survivorSchedule(seed, nodes);
  if (batch.swarm === true) return swarm(seed, nodes);
  if (modes?.slots === true) return slotSchedule(seed, nodes, kinds, modes);
  const turn = batch.sampleShare === true ? Number(/\d+$/.exec(seed)?.[0]) % 6 : null;
  if (turn === 3) return survivorSchedule(seed, nodes, SAMPLE_MODES);
  return generate(seed, nodes, kinds, turn === 0 ? SAMPLE_MODES : modes);
}

/** Null: there are no more. */
type NextNumber = () => number | null;

/** The numbers from 0 on, `count` of them. */
export function firstNumbers(count: number): NextNumber {
  let next = 0;
  return () => {
    next += 1;
    return next <= count ? next - 1 : null;
  };
}

export async function runBatch(
  batch: Batch,
  next: NextNumber,
  onProgress: (totals: Totals) => void = () => undefined,
): Promise<Totals> {
  const totals = newTotals();
  while (totals.found.length < batch.mostViolations) {
    const number = next();
    if (number === null) break;
    const seed = `${batch.seed}-${number}`;
    const schedule = scheduleOf(batch, seed);
    count(totals, schedule, await simulate(schedule));
    onProgress(totals);
  }
  return totals;
}
