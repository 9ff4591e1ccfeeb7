/** How a command on a database machine reaches the other site. */
import { readFile } from 'node:fs/promises';
import { messageOf } from '../../base/errors.ts';
import { loadClientFile } from '../../config/client.ts';
import { type Cluster, keysOfMachine, type Snapshot, withCluster } from '../../machines/cluster.ts';
import { httpsUrl } from '../../machines/layout.ts';
import { machineWithFile } from '../../machines/settings.ts';
import { askExchange } from '../../machines/sites/inspect.ts';
import { addressesOf, type Site } from '../../machines/sites/record.ts';
import { changeRole } from '../../machines/sites/role-store.ts';
import type { Observed, Transition } from '../../machines/sites/roles.ts';
import type { Exchange } from '../../machines/sites/watch.ts';
import { HttpMemberApi } from '../../peers/member-api.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { Session } from '../../procedures/session.ts';
import { sessionsThroughApi } from '../api-store.ts';
import { commandAuthor } from '../config/author.ts';

export interface Sites {
  readonly session: Session;
  readonly cluster: Cluster;
  readonly site: Site;
}

/** Runs `work` with this machine's access to etcd. Null: the command does not run on a machine of `init` or `join`. */
export async function onMachine<T>(
  { machineFile, scope }: Session,
  work: (cluster: Cluster) => Promise<T>,
): Promise<T | null> {
  const machine = machineFile === undefined ? null : await machineWithFile(machineFile);
  return machine?.scope === scope ? await withCluster(machine.layout, work) : null;
}

/** @returns false, without running `work`, if the cluster has no site of `init --standby-of` */
export async function withSites(
  session: Session,
  work: (sites: Sites) => Promise<void>,
): Promise<boolean> {
  const name = (await session.store.read()).otherSite?.scope;
  if (name === undefined) return false;
  const ran = await onMachine(session, async (cluster) => {
    const { site } = (await cluster.read()).registry;
    if (!site || cluster.machine.witness) return false;
    await work({ session, cluster, site });
    return true;
  });
  if (ran) return true;
  throw new CtlError(
    `this cluster is linked with ${name}; run this on one of its database machines`,
  );
}

export async function exchange({ cluster }: Pick<Sites, 'cluster'>): Promise<Exchange> {
  return await askExchange(cluster.machine, await cluster.read()).catch((error: unknown) => {
    throw new CtlError(`the leader's tenure-machine cannot be asked: ${messageOf(error)}`);
  });
}

/**
 * Changes this site's role, and records the change in the history of the configuration.
 * @param command the name under which the history shows it
 * @param before the state of etcd from before the other site was asked
 * @returns false if the table of roles does not allow the transition now
 */
export async function takeTransition(
  { session, cluster }: Sites,
  transition: Transition,
  command: string,
  before: Snapshot,
  heard: Pick<Observed, 'other' | 'otherWrites'>,
): Promise<boolean> {
  const taken = await changeRole(cluster, [transition], before, heard);
  if (!taken?.transition) return false;
  const key = keysOfMachine(cluster.machine).config;
  const now = await cluster.read().catch(() => null);
  const former = before.kvs.find((stored) => stored.key === key) ?? null;
  const written = now?.kvs.find((stored) => stored.key === key);
  if (written?.value === JSON.stringify(taken.state.config))
    await session.store.recordConfig?.(former, written, commandAuthor(command));
  return true;
}

/**
 * Opens a session with the other site through its REST API, whose password both sites share.
 * @param first the machine to ask before the others
 */
export async function otherSession(
  { session: { clock, terminal }, cluster, site }: Sites,
  first?: string,
): Promise<Session> {
  const { layout, ports } = cluster.machine;
  const { tls, credentials } = loadClientFile(layout.tenure);
  const ca = await readFile(layout.sitesCert);
  const members = new HttpMemberApi({ tls: { ...tls, ca }, credentials });
  const hosts = new Set([...(first ? [first] : []), ...addressesOf(site.other)]);
  const urls = [...hosts].map((host) => `${httpsUrl(host, ports.rest)}/patroni`);
  const [session] = await sessionsThroughApi({ clock, terminal, members }, urls, [
    site.other.scope,
  ]);
  if (session === undefined) throw new CtlError(`${site.other.scope} has no machine`);
  return session;
}
