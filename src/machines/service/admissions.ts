/** How a database machine answers a machine that wants to join, or to renew its certificate. */

import { readFile } from 'node:fs/promises';
import { clock, within } from '../../base/clock.ts';
import { isReachable } from '../../base/net/accepts.ts';
import {
  FLAGS_FOR_OLDEST_PEER,
  releaseRefusal,
  TENURE_VERSION,
  THIS_RELEASE,
} from '../../base/version.ts';
import { parseAddress } from '../../config/schema/address.ts';
import { ADOPTION_OPEN, keeperWarning, upgradeProblem } from '../../core/model/in-progress.ts';
import { openSwitch, RESTORE_COMMAND } from '../../core/model/restore.ts';
import { upgradeLine } from '../../core/model/upgrade.ts';
import type { Cluster, Snapshot } from '../cluster.ts';
import { readInheritance } from '../daemon/inheritance.ts';
import { oldestVersion } from '../etcd/versions.ts';
import type { Layout, Ports } from '../layout.ts';
import { pgbouncerSetting } from '../pgbouncer/setting.ts';
import { readDatabaseFacts } from '../postgres/database-facts.ts';
import { readNeeds } from '../postgres/read-needs.ts';
import type { Admission, Application, EtcdFiles, Offer, RenewalRequest } from '../protocol.ts';
import { INSPECTION_MS } from '../protocol.ts';
import { admit, Refusal, type Registry, vacated } from '../registry.ts';
import { COMMANDS, unfinished } from '../rotation/record.ts';
import { withHolders, withIssued } from '../rotation/registry-changes.ts';
import { signerFor } from '../rotation/signer.ts';
import { openSecrets } from '../secrets/store.ts';
import { readMachine, readPasswords } from '../settings.ts';
import { withOtherSite } from '../sites/admission.ts';
import { clusterClock } from '../system/cluster-clock.ts';
import { issue, type Subject, witnessOf } from '../tls/certificates.ts';

/** Well below the time for which a witness waits for its certificate. */
const REGISTRY_MS = 8000;

/**
 * An applicant that states no release is refused too, because nothing else in its application tells how old it is. It
 * has no data yet, so installing the cluster's release is always the way forward.
 * @throws Refusal
 */
function checkRelease({ release }: Application): void {
  const refusal = release
    ? releaseRefusal(release)
    : 'has not been updated to the release of the cluster';
  if (refusal !== null)
    throw new Refusal(`this machine ${refusal}; install Tenure ${TENURE_VERSION} on it`);
}

/** @throws Refusal */
function admitted(cluster: Cluster, snapshot: Snapshot, application: Application): Registry {
  const { secret, applicant } = application;
  const registry = admit(snapshot.registry, secret, applicant, clusterClock.wall().getTime());
  if (applicant.witness && !cluster.machine.cluster.own_etcd)
    throw new Refusal('a witness only runs etcd, and this cluster uses an external one');
  if (unfinished(registry.rotation) === 'finish')
    throw new Refusal(`the CA is being replaced; complete that with ${COMMANDS.finish}`);
  if (!applicant.witness) checkAdoption(cluster, registry, application);
  const upgrading = applicant.witness ? null : upgradeProblem(snapshot.view);
  if (upgrading !== null) throw new Refusal(upgrading);
  if (openSwitch(snapshot.view.restore)?.keepers.includes(applicant.name))
    throw new Refusal(
      `the open restore expects its kept data on ${applicant.name}; run ${RESTORE_COMMAND} --finish, or choose another --name`,
    );
  if (keeperWarning(snapshot.view, applicant.name) !== null)
    throw new Refusal(
      `the open major upgrade expects its kept data on ${applicant.name}; run tenurectl upgrade --finish, or choose another --name`,
    );
  const { address } = applicant;
  const lingers = snapshot.members.some((one) => one.address === address);
  if (lingers && vacated(snapshot.registry, 'address').includes(address))
    throw new Refusal(`etcd still has the member of the machine that was removed from ${address}`);
  // A database machine gets the present passwords, even if its join then fails.
  return withHolders(registry, applicant.witness ? [] : [applicant.request]);
}

/** @throws Refusal */
function checkAdoption(
  { machine }: Cluster,
  { adoption }: Registry,
  { system }: Application,
): void {
  if (adoption?.phase === 'joining') {
    if (system === undefined)
      throw new Refusal('the cluster is being adopted; on one of its members, add --adopt');
    if (system !== machine.cluster.former?.system)
      throw new Refusal(
        `this PostgreSQL has another system identifier than cluster ${machine.scope}`,
      );
  } else if (adoption !== undefined && adoption.phase !== 'finished')
    throw new Refusal(ADOPTION_OPEN);
  else if (system !== undefined)
    throw new Refusal(
      'the cluster is not being adopted; stop the daemon on this machine, and join without --adopt',
    );
}

/** Tells a token's holder what it needs for its checks, and changes nothing. */
export async function inspect(cluster: Cluster, application: Application): Promise<Offer> {
  const { machine } = cluster;
  const { ports } = machine;
  checkRelease(application);
  const snapshot = await cluster.read();
  const { applicant, listening, site: scope, secret } = application;
  const founder = { ...applicant, requests: [applicant.request] };
  if (scope === undefined) admitted(cluster, snapshot, application);
  else {
    const site = { scope, machines: [founder], authorities: [] };
    withOtherSite(cluster, snapshot, { secret, site });
  }
  const used = scope === undefined ? Object.values(ports) : portsBetweenSites(ports);
  const ours = listening.filter((port) => used.includes(port));
  const reached = await Promise.all(ours.map((port) => isReachable(applicant.address, port)));
  const statuses = await Promise.all(
    snapshot.voters.map((one) => cluster.etcd.status(cluster.etcdUrl(one)).catch(() => null)),
  );
  const { cluster: settings } = await readMachine(machine.layout);
  // The second request of a join only tests its ports.
  const needs =
    applicant.witness || application.system || listening.length > 0
      ? undefined
      : await readNeeds(machine, snapshot, INSPECTION_MS);
  const etcdVersion = oldestVersion(statuses.flatMap((one) => one?.version ?? []));
  return {
    scope: machine.scope,
    cluster: {
      ...settings,
      pgbouncer: pgbouncerSetting(snapshot.view) ?? settings.pgbouncer,
      // The rules may hold a password, as for LDAP.
      ...(applicant.witness && settings.adopted && { adopted: { hba: [], ident: [] } }),
      ...(applicant.witness &&
        settings.former && { former: { ...settings.former, parameters: {} } }),
    },
    needs,
    ...(await readDatabaseFacts(machine, snapshot)),
    upgrade: upgradeLine(snapshot.view.upgrade) ?? undefined,
    etcdVersion,
    needed: await neededPorts(cluster, snapshot, applicant.witness, scope !== undefined),
    release: THIS_RELEASE,
    ...FLAGS_FOR_OLDEST_PEER.machine,
    unreachable: ours.filter((_port, index) => !reached[index]),
    time: clusterClock.wall().getTime(),
  };
}

const portsBetweenSites = ({ postgres, rest, machine }: Ports): number[] => [
  postgres,
  rest,
  machine,
];

/** The cluster's ports that answer this machine. A dead machine must not keep its replacement from joining. */
async function neededPorts(
  cluster: Cluster,
  snapshot: Snapshot,
  witness: boolean,
  isOtherSite: boolean,
): Promise<Offer['needed']> {
  const { address, ports } = cluster.machine;
  const databases = witness ? [] : snapshot.registry.machines.filter((one) => !one.witness);
  const etcd = [
    ...cluster
      .etcdHosts(snapshot, address)
      .flatMap((host) => parseAddress(host, ports.etcdClient) ?? [])
      .map((target) => ({ ...target, what: 'etcd' })),
    ...snapshot.members.map((one) => ({ host: one.address, port: ports.etcdPeer, what: 'etcd' })),
  ];
  const all = [
    ...(isOtherSite
      ? databases.map((one) => ({ host: one.address, port: ports.machine, what: 'tenure-machine' }))
      : etcd),
    ...databases.flatMap(({ address: host }) => [
      { host, port: ports.postgres, what: 'PostgreSQL' },
      { host, port: ports.rest, what: 'the REST API' },
    ]),
  ];
  const reached = await Promise.all(all.map(({ host, port }) => isReachable(host, port)));
  return all.filter((_target, index) => reached[index]);
}

export async function admitMachine(
  cluster: Cluster,
  application: Application,
  log: (line: string) => void,
): Promise<Admission> {
  const { layout, cluster: settings, etcd3 } = cluster.machine;
  const { applicant } = application;
  checkRelease(application);
  // Whatever can fail comes before the token is used, and after it is checked.
  admitted(cluster, await cluster.read(), application);
  const certificate = await issue(layout, applicant, settings.certificate_seconds);
  const secrets = !applicant.witness && {
    caKey: await readFile(layout.caKey, 'utf8'),
    passwords: await readPasswords(layout),
    inheritance: application.system
      ? { values: {}, warnings: [] }
      : await readInheritance(cluster.machine, await cluster.read(), applicant),
    secrets: (await openSecrets(layout, await cluster.read())).secrets,
  };
  const { cacert, cert, key, ...login } = etcd3;
  const etcdFiles = settings.own_etcd ? {} : await readEtcdFiles({ cacert, cert, key });
  const snapshot = await cluster.update((now) =>
    withIssued(admitted(cluster, now, application), applicant.request, certificate),
  );
  log(`admitted ${applicant.name} (${applicant.address})`);
  const addresses = snapshot.registry.machines.map(({ address }) => address);
  return {
    certificate,
    peers: addresses.filter((address) => address !== applicant.address),
    etcd3: { ...login, hosts: cluster.etcdHosts(snapshot, applicant.address) },
    etcdFiles,
    ...secrets,
  };
}

export async function readEtcdFiles(
  paths: Readonly<Record<keyof EtcdFiles, string | undefined>>,
): Promise<EtcdFiles> {
  const files = Object.entries(paths).map(async ([setting, path]) =>
    path === undefined ? [] : [[setting, await readFile(path, 'utf8')]],
  );
  return Object.fromEntries((await Promise.all(files)).flat());
}

/**
 * Issues a new certificate for the key with which a machine joined. It is of no use without that key, so the request
 * needs no login, and a witness whose certificate expired while it was off can still return.
 */
export async function renew(
  cluster: Cluster,
  renewal: RenewalRequest,
): Promise<{ certificate: string }> {
  const { layout, cluster: settings } = cluster.machine;
  const { request, certificate = '' } = renewal;
  const sign = async (signer: Layout, subject: Subject | null) => {
    if (subject === null) throw new Refusal('this machine does not belong to the cluster');
    return { certificate: await issue(signer, subject, settings.certificate_seconds) };
  };
  let registry: Registry;
  try {
    ({ registry } = await within(clock, REGISTRY_MS, 'etcd', cluster.read()));
  } catch (error) {
    if (certificate === '') throw error;
    // etcd may need the witness for its quorum. Then `peers` in machine.yml stands in for the registry.
    const { peers } = await readMachine(layout);
    return await sign(layout, await witnessOf(layout, certificate, request, peers));
  }
  const entry = registry.machines.find((one) =>
    [one.request, one.rotation?.request].includes(request),
  );
  if (entry === undefined) return await sign(layout, null);
  return await sign(await signerFor(layout, registry, entry, request), { ...entry, request });
}
