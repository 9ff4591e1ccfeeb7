/** Carries out the automatic transitions of roles.ts. Above all, a primary site that meets a later one stops accepting writes. */
import { join } from 'node:path';
import { clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { exists } from '../../base/files.ts';
import type { Known } from '../../core/model/known.ts';
import { type Cluster, type Snapshot, withCluster } from '../cluster.ts';
import type { Layout } from '../layout.ts';
import { daemonConfig, stopServer } from '../recovery/local-server.ts';
import { type Machine, readMachine } from '../settings.ts';
import { isListening } from '../system/own-address.ts';
import { findOtherPrimary } from './other-primary.ts';
import { changeRole, roleAt } from './role-store.ts';
import { AUTOMATIC, type Claim, isSuperseded, type Taken } from './roles.ts';
import { askOtherSite, readSite } from './trust.ts';

const RETRY_MS = 1000;

/**
 * Takes the automatic transition that applies, if there is one.
 * @param before the state of etcd from before the other site was asked
 */
export async function settleRole(
  cluster: Cluster,
  before: Snapshot,
  other: Claim | null,
  log: (line: string) => void,
): Promise<Taken | null> {
  const { site } = before.registry;
  // The search for a primary takes seconds. It is needed only if an edit has promoted this site and the other is
  // silent.
  const isInDoubt = site && other === null && roleAt(before) === 'unconfirmed';
  const otherWrites = isInDoubt && (await findOtherPrimary(cluster.machine, site.other));
  const heard = { other, otherWrites: Boolean(otherWrites) };
  const taken = await changeRole(cluster, Object.values(AUTOMATIC), before, heard);
  if (taken?.transition?.why) log(taken.transition.why);
  return taken;
}

/** It sends no query, because a primary that refuses new logins still commits for its open sessions. */
export async function mayAcceptWrites(machine: Machine, dataDir: string): Promise<boolean> {
  if (await exists(join(dataDir, 'standby.signal'))) return false;
  return await isListening(machine, machine.address, machine.ports.postgres);
}

async function runsPrimary(machine: Machine): Promise<boolean> {
  if (machine.witness) return false;
  return await mayAcceptWrites(machine, daemonConfig(machine.layout).postgresql.data_dir);
}

/** A daemon that is stopped in a pause leaves its primary running, and cannot shut it down when the site has to stop. */
export async function stopWithoutDaemon(
  cluster: Cluster,
  snapshot: Snapshot,
  log: (line: string) => void,
): Promise<void> {
  const { machine } = cluster;
  const applies = (one: Snapshot): boolean =>
    roleAt(one) === 'stopped' && !one.view.members.some(({ name }) => name === machine.name);
  if (!applies(snapshot) || !(await runsPrimary(machine))) return;
  // The snapshot is from the beginning of the round, and the site may have been promoted since.
  if (!applies(await cluster.read())) return;
  log('this site must accept no writes, and the daemon does not run here; stopping PostgreSQL');
  await stopServer(machine.layout, 'fast');
}

/**
 * Stops this machine's primary if the other site was promoted later and etcd is down here. Failsafe mode would keep it
 * running, and the role cannot be changed in etcd. Afterwards the daemon starts again, and waits in {@link
 * awaitOwnRole}.
 */
export async function stopWithoutEtcd(
  machine: Machine,
  log: (line: string) => void,
): Promise<void> {
  const site = await readSite(machine.layout);
  if (!site?.leads || !(await runsPrimary(machine))) return;
  const other = await askOtherSite(machine, site.other, {});
  if (!other.known || !isSuperseded(site, other.value)) return;
  log(
    `${site.other.scope} is the primary site, and etcd does not answer here; stopping PostgreSQL`,
  );
  await stopServer(machine.layout, 'fast');
}

/** @throws Error the role could not be settled */
async function stopFor(cluster: Cluster, other: Claim, log: (line: string) => void): Promise<void> {
  const before = await cluster.read();
  if (before.view.config.kind !== 'valid') throw new Error('the cluster has no valid /config');
  // The other site's answer is older than this read, so it says nothing about a promotion that is under way here.
  if (roleAt(before) === 'primary') await settleRole(cluster, before, other, log);
}

/**
 * Holds the daemon's start back while the other site was promoted later and this one still has the role `primary`. A
 * site that returns after a disaster then accepts no write at all. Never rejects.
 */
export async function awaitOwnRole(layout: Layout, log: (line: string) => void): Promise<void> {
  const site = await readSite(layout).catch(() => null);
  if (!site?.leads) return;
  const ask = (): Promise<Known<Claim>> =>
    readMachine(layout).then(
      (machine) => askOtherSite(machine, site.other, {}),
      (error: unknown) => ({ known: false, why: messageOf(error) }),
    );
  let other = await ask();
  let hasLogged = false;
  while (other.known && isSuperseded(site, other.value)) {
    const seen = other.value;
    try {
      return await withCluster(layout, (one) => stopFor(one, seen, log));
    } catch (error) {
      if (!hasLogged)
        log(`waiting: ${site.other.scope} is the primary site, and ${messageOf(error)}`);
      hasLogged = true;
    }
    await clock.wait(RETRY_MS);
    // Silence does not take back what the other site has said.
    const again = await ask();
    if (again.known) other = again;
  }
}
