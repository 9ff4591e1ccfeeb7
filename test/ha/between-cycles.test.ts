import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { decide } from '../../src/core/decide.ts';
import { onlyWatches, rememberActivity } from '../../src/core/leader/between-cycles.ts';
import type { Activity } from '../../src/core/model/activity.ts';
import { watchPrimary } from '../../src/ha/between-cycles.ts';
import { NOW } from '../core/observations.ts';
import { inForce, leading, named, quorum, sender } from '../core/sync/synchronous-scenes.ts';
import { ManualClock } from '../store/manual-clock.ts';

const names = 'ANY 1 ("n2", "n3")';
const takeover = { afterMs: 1000, limit: 2, windowMs: 10_000 };
const at = (lsn: number, name: string) => sender(name, { flushLsn: lsn, replayLsn: lsn });
const scene = leading({
  settings: { ...quorum, loopWaitMs: 10_000, takeover },
  sync: named(['n2', 'n3'], { quorum: 1 }),
  names,
  senders: [at(5000, 'n2'), at(5000, 'n3')],
  sql: { currentLsn: 5000 },
  memory: inForce(names),
});
const steady = { ...scene, memory: rememberActivity(scene, NOW) };

/** The activity at so many ms after the last HA cycle, as far as it differs. */
type Change = (ms: number) => Partial<Activity> | null | 'hangs';

/** Time until the next HA cycle. */
async function waited(change: Change): Promise<number> {
  const { sql } = steady.postgres;
  const decision = decide(steady);
  if (!sql.known || !onlyWatches(decision, steady)) throw new Error(decision.why);
  const clock = new ManualClock();
  clock.advance(NOW - clock.now());
  const activity = async (): Promise<Activity | null> => {
    const found = change(clock.now() - NOW);
    return found === 'hangs' ? new Promise(() => undefined) : found && { ...sql.value, ...found };
  };
  const lease = () => ({ ...steady.lease, deadline: clock.now() + 30_000 });
  const options = { clock, postgres: { activity }, lease, onActivity: () => undefined };
  let over = false;
  const watching = watchPrimary(options, steady, decision, new AbortController().signal);
  void watching.finally(() => {
    over = true;
  });
  while (!over) {
    clock.advance(50);
    await setImmediate();
  }
  return clock.now() - NOW;
}

const writing = (ms: number, n3 = 4990 + ms): Partial<Activity> => ({
  currentLsn: 5000 + ms,
  waitingCommits: [`1/${ms}`],
  walSenders: [at(4990 + ms, 'n2'), at(n3, 'n3')],
});
const unconfirmed = { currentLsn: 6000, waitingCommits: ['1/1'] };

it.each<[string, number, Change]>([
  ['an idle primary', 10_000, () => ({})],
  ['a steady writer', 10_000, (ms) => writing(ms)],
  [
    "another daemon's question",
    10_000,
    () => ({ walSenders: [at(5000, 'n2'), at(5000, 'n3'), sender('x9', { state: 'startup' })] }),
  ],
  ['a walsender that ended', 250, () => ({ walSenders: [at(5000, 'n2')] })],
  ['a new walsender', 250, () => ({ walSenders: ['n2', 'n3', 'n4'].map((one) => at(5000, one)) })],
  ['other synchronous_standby_names', 250, () => ({ synchronousStandbyNames: '' })],
  ['a dropped slot', 250, () => ({ slots: [] })],
  ['a failed query', 250, () => null],
  ['a late answer', 350, () => 'hangs'],
  ['a standby that stalls while the other confirms', 3250, (ms) => writing(ms, 5000)],
  ['a commit that no standby confirms', 1250, () => unconfirmed],
  ['a cancelled wait', 750, (ms) => (ms < 500 ? unconfirmed : { currentLsn: 6000 })],
])('%s starts an HA cycle after %i ms', async (_name, ms, change) => {
  expect(await waited(change)).toBe(ms);
});
