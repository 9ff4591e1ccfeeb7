/** How a Patroni leader handles the failover key. */
import type { Clock } from '../../../src/base/clock.ts';
import type { PeerFacts } from '../../../src/core/model/model.ts';
import type { Machine } from '../world.ts';
import type { FailoverRequest, MemberRecord, View } from './view.ts';

interface Asked {
  readonly machine: Machine;
  readonly clock: Clock;
  readonly view: View;
  readonly loopWaitMs: number;
  readonly ask: (members: readonly MemberRecord[]) => Promise<readonly PeerFacts[]>;
}

/** Waits for its time if that comes within a cycle. `void`: nothing can come of it, and the key is cleared. */
export async function answerTo(
  { leader, candidate, at }: FailoverRequest,
  { machine, clock, view, loopWaitMs, ask }: Asked,
): Promise<'later' | 'void' | 'steps down'> {
  if (at !== null) {
    const left = at - clock.wall().getTime();
    if (view.config?.pause === true || left > loopWaitMs) return 'later';
    if (left > 0) await clock.wait(left);
  }
  const late = at !== null && clock.wall().getTime() - at > 1.5 * loopWaitMs;
  const mine = leader === null || leader === machine.name;
  if (late || !mine || candidate === machine.name || !machine.server.serves) return 'void';
  const others = view.members.filter(
    ({ name, nofailover }) =>
      name !== machine.name && !nofailover && (candidate === null || name === candidate),
  );
  const lag = Number(view.config?.maximum_lag_on_failover ?? 1_048_576);
  const able = (await ask(others)).some(
    ({ answer }) => answer.known && answer.value.position >= machine.disk.wal.end - lag,
  );
  return able ? 'steps down' : 'void';
}
