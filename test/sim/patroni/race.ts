/** Decides whether this Patroni member may take the vacant leader key. */
import type { PeerFacts } from '../../../src/core/model/model.ts';
import type { Machine } from '../world.ts';
import type { MemberRecord, View } from './view.ts';

interface Race {
  readonly machine: Machine;
  readonly view: View;
  /** Last view in which somebody led. */
  readonly before: View | null;
  readonly ask: (members: readonly MemberRecord[]) => Promise<readonly PeerFacts[]>;
}

export async function healthiest(race: Race): Promise<boolean> {
  const { machine, view } = race;
  const { server, disk } = machine;
  const paused = view.config?.pause === true;
  const { failover } = view;
  if (server.serves) return paused || disk.wal.timeline >= view.timeline;
  if (server.state !== 'standby') return false;
  if (failover !== null && failover.at === null) {
    const asked = await byRequest(race);
    if (asked !== null) return asked;
  }
  return !paused && (await furthest(race));
}

/** Returns null if the usual rules apply. */
async function byRequest({ machine, view, ask }: Race): Promise<boolean | null> {
  const { candidate = null, leader = null } = view.failover ?? {};
  if (candidate === machine.name) return true;
  if (view.config?.pause === true) return false;
  if (candidate !== null) {
    const [answer] = await ask(view.members.filter(({ name }) => name === candidate));
    return answer?.answer.known === true ? false : null;
  }
  if (leader !== machine.name) return null;
  const answers = await ask(view.members);
  return answers.some(({ answer }) => answer.known) ? false : null;
}

async function furthest({ machine, view, before, ask }: Race): Promise<boolean> {
  const { server, disk, name } = machine;
  server.replication.advance();
  const { end } = disk.wal;
  const allowed = Number(view.config?.maximum_lag_on_failover ?? 1_048_576);
  const lag = (view.optime ?? 0) - end;
  if (lag > allowed && view.failover === null) return false;
  const known = new Map(
    [...(before?.members ?? []), ...view.members].map((one) => [one.name, one]),
  );
  const answers = await ask([...known.values()].filter((one) => one.name !== name));
  return answers.every(({ answer }) => {
    if (!answer.known || answer.value.tags.nofailover || answer.value.watchdogFailed) return true;
    return answer.value.inRecovery && answer.value.position <= end;
  });
}
