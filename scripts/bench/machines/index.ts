/** The measurements on machines, in the order of their rows. */
import type { SiteMeasurement } from '../measurement.ts';
import { idleBehindChecks } from './idle.ts';
import * as members from './members.ts';
import {
  powerLoss,
  powerLossAt300ms,
  powerLossWithEtcdLeader,
  powerLossWithoutTakeover,
} from './power-loss.ts';
import { frozen, killed, postmasterKilled, switchover } from './processes.ts';
import { replayBlocked, replayDelayed, replayLagging, replayPaused } from './replay.ts';
import { diskHangs, slowRepository } from './storage.ts';

export function machineMeasurements(idleSeconds: number): readonly SiteMeasurement[] {
  return [
    powerLoss,
    powerLossWithEtcdLeader,
    powerLossAt300ms,
    powerLossWithoutTakeover,
    replayBlocked,
    replayLagging,
    replayPaused,
    replayDelayed,
    members.nofailoverAhead,
    members.standbyDiedBefore,
    members.alterSystemLeft,
    members.zoneLost,
    members.lastStandbyLost,
    slowRepository,
    diskHangs,
    killed,
    frozen,
    postmasterKilled,
    switchover,
    idleBehindChecks(idleSeconds),
  ];
}
