/** Finds out whether the clone of a damaged member would give up anything, and so needs the operator's command. */
import { messageOf } from '../../base/errors.ts';
import type { PostgresFacts } from '../../core/model/model.ts';
import {
  isHeldBack,
  type ReplayObstacle,
  replayObstacle,
} from '../../core/model/replay-obstacle.ts';
import { keptData, whyNotBeside } from '../../postgres/damage/kept-data.ts';
import type { Parts } from '../../postgres/parts.ts';

/** Null: the member may clone itself. Never rejects: what cannot be told is an obstacle too (rule S4). */
export async function repairObstacle(
  parts: Parts,
  postgres: PostgresFacts | null,
): Promise<string | null> {
  const replay = postgres?.sql.known ? replayObstacle(postgres.sql.value) : configuredDelay(parts);
  if (isHeldBack(replay)) return `its replay is ${replay}, and a clone would end that`;
  try {
    const [kept] = await keptData(parts.places);
    if (kept === undefined) return await whyNotBeside(parts.places);
    return `its new copy is damaged too, so its disk is probably at fault; the former data are in ${kept}`;
  } catch (error) {
    return messageOf(error);
  }
}

function configuredDelay({ configuration }: Parts): ReplayObstacle | null {
  const delay = configuration.settings.recoveryConf.recovery_min_apply_delay ?? '';
  return Number.parseFloat(delay) > 0 ? 'delayed' : null;
}
