/** A member's part when `tenurectl rejoin-site` clones a whole standby site: it deletes its data, once. */

import { join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import { readIfThere, writeAtomically } from '../base/files.ts';
import type { ClusterView, SiteCopy } from '../core/model/cluster.ts';
import type { PostgresFacts } from '../core/model/model.ts';
import { asksForStandbyCluster } from '../core/model/settings.ts';
import type { ExclusiveWork } from '../ha/loop.ts';
import { readVersions, writeVersions } from '../postgres/exec/versions.ts';
import { timeoutsOf } from '../postgres/parts.ts';
import { readLayout } from '../postgres/provision/layout.ts';
import { realDataDir } from '../postgres/provision/swap.ts';
import { readControlHeader } from '../postgres/wal/controlfile.ts';
import type { MemberContext } from '../replacement/context.ts';
import { expectClone, forgetFormerData } from '../replacement/member-state.ts';
import type { ClusterStore } from '../store/cluster.ts';
import { discardAll, moveAside } from '../upgrade/directories.ts';
import { findBinDir, presentBinDir, usualBinDirs } from '../upgrade/programs.ts';

const RETRY_MS = 5000;

type Context = MemberContext & { readonly store: Pick<ClusterStore, 'read' | 'dropLeaderKey'> };

/** Has the id of the last copy for which this member has deleted its data. */
const doneFile = ({ parts }: Context): string => join(parts.places.stateDir, 'site-copy');

export async function siteCopyWork(
  context: Context,
  { otherSite, config, leader, members }: ClusterView,
  { dataDirectory }: PostgresFacts,
): Promise<ExclusiveWork | null> {
  const { name, parts } = context;
  const isStandby = config.kind === 'valid' && asksForStandbyCluster(config.values.standby_cluster);
  const copy = isStandby && otherSite?.copy?.members.includes(name) ? otherSite.copy : undefined;
  // One clone crosses the link between the sites, and the others come from that member.
  const mayClone = (one: string): boolean =>
    members.some((member) => member.name === one && !member.tags.nofailover);
  const first = copy?.members.find(mayClone) ?? name;
  const waits = leader === null && first !== name && dataDirectory.kind !== 'cluster';
  context.holdClone(waits ? `waiting for the clone of ${first}` : null);
  if (copy === undefined || (await readIfThere(doneFile(context))) === copy.id) return null;
  return () =>
    deleteData(context, copy).then(
      () => true,
      async (error: unknown) => {
        parts.log('error', `cannot prepare the clone of the primary site: ${messageOf(error)}`);
        await parts.clock.wait(RETRY_MS, context.closed);
        return false;
      },
    );
}

/** Can be repeated after a crash. */
async function deleteData(context: Context, copy: SiteCopy): Promise<void> {
  const { id, version, system } = copy;
  const { name, parts, postgres, store, nodeState } = context;
  const { log, markers, places } = parts;
  const binDir = await findBinDir(parts, version, [
    ...(copy.binDir ? [copy.binDir] : []),
    ...usualBinDirs(parts, version),
  ]);
  await context.endJob();
  await postgres.stop('immediate', { becomeStandby: false, timeoutMs: timeoutsOf(parts).stallMs });
  await context.observe();
  const { leader } = await store.read();
  if (leader?.name === name && leader.leaseId !== null)
    await store.dropLeaderKey({ leaseId: leader.leaseId, modRevision: leader.modRevision });
  const dataDir = await realDataDir(places);
  const present = Number((await readIfThere(join(dataDir, 'PG_VERSION'))) ?? version);
  const former = (await readControlHeader(dataDir).catch(() => null))?.systemIdentifier;
  if (former !== system) {
    const before = readVersions(places.stateDir);
    await writeVersions(places.stateDir, {
      current: version,
      binDirs: { [present]: presentBinDir(parts, present), ...before?.binDirs, [version]: binDir },
      formerSystems: [...new Set([...(before?.formerSystems ?? []), ...(former ? [former] : [])])],
    });
  }
  log('warning', 'deleting the data directory, as tenurectl rejoin-site has asked');
  await expectClone(parts, { ...(await markers.read())?.layout, ...(await readLayout(parts)) });
  await discardAll(dataDir, null, log);
  await moveAside(dataDir, present, log);
  await discardAll(dataDir, null, log);
  await forgetFormerData(nodeState);
  await writeAtomically(doneFile(context), id, 0o600);
}
