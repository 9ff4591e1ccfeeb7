import { expect, it } from 'vitest';
import { formatLsn } from '../../../src/core/model/lsn.ts';
import { restartpointAt } from '../../../src/postgres/replication/restartpoint.ts';
import { ManualClock } from '../../store/manual-clock.ts';

/** The replay LSN at the restartpoint, for a checkpoint record at 1000 and a standby that replays `step` bytes per query. */
async function restartpointLsn(step: number): Promise<number | null> {
  const clock = new ManualClock();
  clock.wait = async (ms) => clock.advance(ms);
  let lsn = 0;
  let at: number | null = null;
  const query = async (sql: string) => {
    if (sql === 'CHECKPOINT') at = lsn;
    lsn += step;
    return [{ lsn: formatLsn(lsn) }];
  };
  await restartpointAt(clock, { query }, 1000, 10_000);
  return at;
}

it('waits until the standby has replayed the checkpoint record', async () => {
  expect(await restartpointLsn(10)).toBe(1010);
});

it.each([
  [0, 'no progress for 0.5 s'],
  [1, 'limit of 10 s'],
])('gives up on a standby that replays %i bytes at a time', async (step, why) => {
  await expect(restartpointLsn(step)).rejects.toThrow(why);
});
