/** Warnings about a change of the dynamic configuration after which a failover is late or impossible. Pure. */
import { parseBoolean } from '../../config/schema/values.ts';
import { sharedDelayKeys } from '../../config/shared-delay.ts';
import type { ConfigChange } from '../../protocol/config-check.ts';
import { isAsynchronous } from '../unused-features.ts';

export function failoverWarnings({ before, after }: ConfigChange): string[] {
  const known = new Set(obstaclesIn(before));
  return obstaclesIn(after).filter((line) => !known.has(line));
}

function obstaclesIn(config: ConfigChange['after']): string[] {
  const obstacles = sharedDelayKeys(config).map(
    (key) =>
      `${key} delays every standby, so a failover must first replay the delayed WAL, and the other standbys do not stream from the new primary until their delay has passed; for one delayed standby, set it in that member's own file, with the tag nofailover`,
  );
  if (parseBoolean(config.pause) === true)
    obstacles.push('pause turns off automatic failover and fencing until you run tenurectl resume');
  const allowsNoLag = Number.parseFloat(String(config.maximum_lag_on_failover)) === 0;
  if (allowsNoLag && isAsynchronous(config))
    obstacles.push(
      'with maximum_lag_on_failover 0, there is no automatic failover if the standbys lack any WAL that the primary has reported; to lose no commit, set synchronous_mode instead',
    );
  return obstacles;
}
