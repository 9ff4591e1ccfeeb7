/** A primary site that meets a later one stops accepting writes. It is not rewound before `tenurectl rejoin-site`. */
import { clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { asksForStandbyCluster } from '../../core/model/settings.ts';
import { type Cluster, withCluster } from '../cluster.ts';
import type { Layout } from '../layout.ts';
import { isStandby, localSql } from '../postgres/sql.ts';
import { stopServer } from '../recovery/local-server.ts';
import { type Machine, readMachine } from '../settings.ts';
import { isSuperseded } from './record.ts';
import type { Side } from './report.ts';
import { changeConfig, STOPPED_SECTION } from './settings.ts';
import { askOtherSite, readSite } from './trust.ts';

const RETRY_MS = 1000;

export async function stopIfSuperseded(
  cluster: Cluster,
  other: Side,
  log: (line: string) => void,
): Promise<void> {
  const stopped = await changeConfig(cluster, (config, site) =>
    site && isSuperseded(site, other) && !asksForStandbyCluster(config.standby_cluster)
      ? { ...config, standby_cluster: STOPPED_SECTION }
      : config,
  );
  if (stopped)
    log(`${other.scope} is the primary site, so this one stops; run tenurectl rejoin-site`);
}

/** In failsafe mode a primary runs without etcd. Its daemon starts again, and then waits in {@link awaitOwnRole}. */
export async function stopWithoutEtcd(
  machine: Machine,
  log: (line: string) => void,
): Promise<void> {
  const site = await readSite(machine.layout);
  if (!site?.leads || (await isStandby(await localSql(machine)).catch(() => true))) return;
  const other = await askOtherSite(machine, site.other, {}).catch(() => null);
  if (other === null || !isSuperseded(site, other)) return;
  log(`${other.scope} is the primary site, and etcd does not answer here; stopping PostgreSQL`);
  await stopServer(machine.layout, 'fast');
}

/** Before the daemon starts, so that a site that comes back after a disaster does not accept a single write. Never rejects. */
export async function awaitOwnRole(layout: Layout, log: (line: string) => void): Promise<void> {
  const site = await readSite(layout).catch(() => null);
  if (!site?.leads) return;
  const ask = async (): Promise<Side> => askOtherSite(await readMachine(layout), site.other, {});
  let other = await ask().catch(() => null);
  for (let last = ''; other !== null && isSuperseded(site, other); ) {
    const seen: Side = other;
    const failure = await withCluster(layout, (one) => stopIfSuperseded(one, seen, log)).then(
      () => null,
      messageOf,
    );
    if (failure === null) return;
    if (last === '') log(`waiting: ${seen.scope} is the primary site, and ${failure}`);
    last = failure;
    await clock.wait(RETRY_MS);
    other = await ask().catch(() => seen);
  }
}
