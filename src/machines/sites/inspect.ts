/** Finds out the present state of the link between the sites, for the commands. */
import type { Known } from '../../core/model/known.ts';
import { forkOf, type Stretch, stretchesAfter } from '../../postgres/wal/fork.ts';
import type { OtherSite, OwnWal } from '../../protocol/other-site.ts';
import { type Snapshot, withCluster } from '../cluster.ts';
import { askMachine } from '../protocol.ts';
import type { Machine } from '../settings.ts';
import { COMMITS, COMPARE, type Commits } from './local-data.ts';
import type { Description } from './record.ts';
import { speakerOf } from './report.ts';
import { askSiteMachine } from './trust.ts';
import { type Exchange, SITE_STATUS } from './watch.ts';

/** `doctor` counts the commits in this much WAL. `rejoin-site` has no such limit. */
const COUNT = { bytes: 512 * 1024 ** 2, ms: 5000 };

/** @throws Error the machine that speaks for this site cannot be asked */
export async function askExchange(machine: Machine, snapshot: Snapshot): Promise<Exchange> {
  const speaker = speakerOf(snapshot, machine.address);
  const answer = await askMachine(machine, speaker, SITE_STATUS, {});
  if (!answer.known) throw new Error(answer.why);
  return answer.value;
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
      askMachine(machine, own.speaker, { ...COMMITS, timeoutMs: COUNT.ms }, stretches),
    ),
    measure(stretchesAfter(there, there.lsn, fork), (stretches) =>
      askSiteMachine(
        machine,
        description,
        other.speaker,
        { ...COMPARE, timeoutMs: COUNT.ms },
        stretches,
      ),
    ),
  ]);
  return { here: onlyHere, there: onlyThere };
}

/** The commits are left out if there is too much WAL, or if the site cannot count them. */
async function measure(
  stretches: readonly Stretch[],
  count: (stretches: readonly Stretch[]) => Promise<Known<Commits>>,
): Promise<OwnWal> {
  const bytes = stretches.reduce((sum, { from, to }) => sum + to - from, 0);
  const answer = bytes > 0 && bytes <= COUNT.bytes ? await count(stretches) : null;
  if (!answer?.known) return { bytes };
  const { ids: _ids, ...commits } = answer.value;
  return { bytes, commits };
}
