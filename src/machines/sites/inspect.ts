/** Finds out the present state of the link between the sites, for the commands. */
import { forkOf, type Stretch, stretchesAfter } from '../../postgres/wal/fork.ts';
import type { OtherSite, OwnWal } from '../../protocol/other-site.ts';
import { type Snapshot, withCluster } from '../cluster.ts';
import { requestPeer } from '../protocol.ts';
import type { Machine } from '../settings.ts';
import { commitsSchema } from './local-data.ts';
import type { Description } from './record.ts';
import { speakerOf } from './report.ts';
import { postToOtherSite } from './trust.ts';
import { type Exchange, exchangeSchema } from './watch.ts';

/**
 * This is long, because the machine that is asked may first have to finish a request to a site that does not answer.
 */
const ANSWER_MS = 20_000;
/** `doctor` counts the commits in this much WAL. `rejoin-site` has no such limit. */
const COUNT = { bytes: 512 * 1024 ** 2, ms: 5000 };

export async function askExchange(machine: Machine, snapshot: Snapshot): Promise<Exchange> {
  const speaker = speakerOf(snapshot, machine.address);
  return exchangeSchema.parse(await requestPeer(machine, speaker, '/site/status', {}, ANSWER_MS));
}

export function inspectOtherSite(machine: Machine): Promise<OtherSite> {
  return withCluster(machine.layout, async (cluster) => {
    const snapshot = await cluster.read();
    const found = await askExchange(machine, snapshot);
    const { site } = snapshot.registry;
    const split = site ? await compareSites(machine, site.other, found) : undefined;
    return { ...found.status, ...(split && { split }) };
  });
}

/**
 * Measures the WAL that each site's leader has and the other lacks. Undefined: the sites have not split, or cannot be
 * compared.
 */
export async function compareSites(
  machine: Machine,
  description: Description,
  { status, own, other }: Exchange,
): Promise<OtherSite['split']> {
  const [here, there] = [own.server, other?.server];
  const hasSplit = !own.following && !other?.following;
  if (!hasSplit || status.role === 'drill' || status.otherRole === 'drill') return undefined;
  if (!other || !here || !there || here.system !== there.system) return undefined;
  const fork = Math.min(forkOf(here, here.lsn, there), there.lsn);
  const [onlyHere, onlyThere] = await Promise.all([
    measure(stretchesAfter(here, here.lsn, fork), (stretches) =>
      requestPeer(machine, own.speaker, '/site/commits', stretches, COUNT.ms),
    ),
    measure(stretchesAfter(there, there.lsn, fork), (stretches) =>
      postToOtherSite(machine, description, other.speaker, '/site/compare', stretches, COUNT.ms),
    ),
  ]);
  return { here: onlyHere, there: onlyThere };
}

/** The commits are left out if there is too much WAL, or if the site cannot count them. */
async function measure(
  stretches: readonly Stretch[],
  count: (stretches: readonly Stretch[]) => Promise<unknown>,
): Promise<OwnWal> {
  const bytes = stretches.reduce((sum, { from, to }) => sum + to - from, 0);
  const answer = bytes > 0 && bytes <= COUNT.bytes && (await count(stretches).catch(() => null));
  const { data } = commitsSchema.safeParse(answer);
  if (data === undefined) return { bytes };
  return { bytes, commits: { count: data.count, complete: data.complete, times: data.times } };
}
