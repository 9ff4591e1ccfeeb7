/**
 * The service tenure-machine, which runs on every machine that `init` or `join` set up. Each round compares the machine
 * with the registry in etcd and corrects what differs. Rounds follow changes, and are rare on an idle machine.
 * No failover depends on it.
 */

import { readFile, rm } from 'node:fs/promises';
import type { Server } from 'node:https';
import { clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { exists, writeAtomically } from '../../base/files.ts';
import { signalProcess } from '../../base/proc.ts';
import { TIME_SCALE } from '../../base/time-scale.ts';
import { isRoot } from '../../base/users/account.ts';
import { FLAGS_FOR_OLDEST_PEER } from '../../base/version.ts';
import { Cluster, keysOfMachine, type Snapshot } from '../cluster.ts';
import { updateHosts } from '../daemon/hosts.ts';
import type { Duty, DutyContext } from '../duty.ts';
import { describeFault } from '../etcd/data-directory.ts';
import { diskProblem } from '../etcd/disk.ts';
import { etcdDuties } from '../etcd/duties.ts';
import { hasFinalMembers } from '../etcd/membership.ts';
import { EtcdMonitor } from '../etcd/monitor.ts';
import { PositionRecorder } from '../etcd/position.ts';
import { repairEtcdFile } from '../etcd/repair.ts';
import { ownMember, StuckLeaderWatch } from '../etcd/stuck-leader.ts';
import { ReadRoutes } from '../haproxy/read-routes.ts';
import { updateHaproxy } from '../haproxy/servers.ts';
import type { Overview } from '../health/overview.ts';
import type { Layout } from '../layout.ts';
import { PgBouncerLogins, type Service } from '../pgbouncer/logins.ts';
import { PgBouncerPools } from '../pgbouncer/pools.ts';
import { withoutHandshakes } from '../pgbouncer/reload.ts';
import type { Status } from '../protocol.ts';
import { RecoveryWatch } from '../recovery/watch.ts';
import { isRemoved, withMachine } from '../registry.ts';
import { RotationFollower } from '../rotation/follower.ts';
import { ownLockout, rotationIn } from '../rotation/inspect.ts';
import { deleteNextKeys } from '../rotation/local-state.ts';
import { explainLockout, LockedOut } from '../rotation/missed.ts';
import { watchPgBouncer } from '../routes/hung-proxies.ts';
import { relayQuestion } from '../routes/peer-reports.ts';
import type { RouteAnswer, RouteQuestion } from '../routes/route-report.ts';
import { RouteWatch } from '../routes/watch.ts';
import { daemonUse } from '../secrets/daemon-use.ts';
import { readLocalSecrets } from '../secrets/files.ts';
import { versionOf } from '../secrets/secrets.ts';
import { type Machine, readDocument, readMachine } from '../settings.ts';
import { SiteWatch } from '../sites/watch.ts';
import { clusterClock, compareClocks, followClocks } from '../system/cluster-clock.ts';
import { stampOf } from '../system/file-stamp.ts';
import { processesOf, reload } from '../system/processes.ts';
import { SecretModes, secretFiles } from '../system/secret-modes.ts';
import { nextTick } from '../system/tick.ts';
import { isRenewalDue } from '../tls/certificates.ts';
import { CERTIFICATE_DUTY } from '../tls/duty.ts';
import { PresentedCertificate } from '../tls/presented.ts';
import { obtainCertificate } from '../tls/renewal.ts';
import { ensureServerCertificate } from '../tls/server-certificate.ts';
import { DUTIES } from './duties.ts';
import { HealthReport } from './health-report.ts';
import { admitClientsAgain, serveUntilReady } from './held.ts';
import { KeyWatch } from './key-watch.ts';
import { RoundSchedule } from './round-schedule.ts';
import type { Backend, Rounds } from './routes.ts';
import { listen, secureContext } from './server.ts';

/** The time that etcd gets to write a reported entry to disk. */
const POSITION_MS = 1000;
/** A step of the wall clock by this much may make a certificate due. */
const CLOCK_STEP_MS = 10_000;
/** Bounds the renewals of a witness whose clock is wrong, to which every certificate looks due. */
const RENEWAL_PAUSE_MS = 5000;
/** How long requests may still use the connections of the previous certificate. */
const RETIRE_MS = 30_000;

/** Runs until the machine is removed from its cluster. */
export async function serveMachine(layout: Layout, log: (line: string) => void): Promise<void> {
  // It rewrites files that the other services must still be able to read.
  if (isRoot()) throw new Error('run tenure-machine as postgres, not as root');
  if (TIME_SCALE.warning) log(TIME_SCALE.warning);
  const isReady = await serveUntilReady(layout, log);
  const machine = await readMachine(layout);
  const seated = (await readDocument(layout.etcd))?.has('initial-cluster');
  if (isReady && (!(await exists(layout.removed)) || seated))
    await new MachineService(machine, log).run();
  log(`${machine.name} was removed from cluster ${machine.scope}`);
}

class MachineService implements Backend, Rounds {
  readonly rounds = (): Rounds => this;
  cluster: Cluster;
  readonly log: (line: string) => void;
  readonly #machine: Machine;
  readonly rotation: RotationFollower;
  readonly sites: SiteWatch;
  #server: Server | undefined;
  readonly #problems = new Map<string, string>();
  #applied: string | null = null;
  /** True at first, because the previous run may have ended between a write and its reload. */
  #reloadDue = true;
  readonly #stopping = new Set<number>();
  readonly #secretModes: SecretModes;
  readonly #monitor: EtcdMonitor;
  readonly #schedule: RoundSchedule;
  readonly #watch: KeyWatch;
  readonly layout: Layout;
  readonly recovery: RecoveryWatch;
  readonly healthReport: HealthReport;
  #lastRead: Snapshot | null = null;
  #quorum = false;
  /** Holds until etcd is read again, so that one unanswered handshake does not end it. */
  #lockedOut = false;
  #etcdFault: string | null = null;
  #renewedAt = Number.NEGATIVE_INFINITY;
  readonly #logins: PgBouncerLogins | null;
  readonly #pools: PgBouncerPools | null;
  readonly #reads: ReadRoutes | null;
  readonly #routes: RouteWatch | null;
  readonly #service: Service;
  readonly #etcdDuties: readonly Duty[];
  readonly #duties: readonly Duty[];
  readonly #presented: PresentedCertificate;
  #secretsFollowed: string | null = null;
  #configRevision = 0;
  #leaving = false;
  #finished = false;

  constructor(machine: Machine, log: (line: string) => void) {
    this.#machine = machine;
    this.layout = machine.layout;
    this.rotation = new RotationFollower(machine, {
      cluster: () => this.cluster,
      log,
      loadCertificates: () => this.#loadCertificates(),
    });
    this.log = log;
    const service: Service = {
      cluster: () => this.cluster,
      log,
      attempt: (duty, work) => this.#attempt(duty, work),
      isFinished: () => this.#finished,
    };
    this.#logins = machine.witness ? null : new PgBouncerLogins(machine, service);
    this.#pools = machine.witness ? null : new PgBouncerPools(machine, service);
    const surroundings = { peers: () => this.#peers(), reachesEtcd: () => this.#quorum };
    this.#routes = machine.witness ? null : new RouteWatch(machine, service, surroundings);
    this.#reads =
      this.#routes && this.#pools && new ReadRoutes(machine, service, this.#routes, this.#pools);
    this.#service = service;
    this.cluster = new Cluster(machine);
    this.#secretModes = new SecretModes(machine.layout, log);
    this.#monitor = new EtcdMonitor(log);
    this.#schedule = new RoundSchedule(clock, machine.cluster.certificate_seconds);
    this.#watch = new KeyWatch(keysOfMachine(machine), () => this.#wake());
    this.healthReport = new HealthReport(
      machine,
      () => this.#wakeAndCompare(),
      () => ({ pools: this.#pools?.health, routes: this.#routes?.health }),
      () => this.#secretModes.exposed,
    );
    this.recovery = new RecoveryWatch(machine, log, () => this.#quorum && this.#watch.isComplete);
    const context: DutyContext = {
      cluster: () => this.cluster,
      log,
      requestReload: () => {
        this.#reloadDue = true;
      },
    };
    this.#presented = new PresentedCertificate(clock, machine, context.requestReload);
    this.#etcdDuties = machine.cluster.own_etcd ? etcdDuties(context) : [];
    this.sites = new SiteWatch({ ...context, rotation: this.rotation, wake: () => this.#wake() });
    this.#duties = [...DUTIES.map((create) => create(context)), this.sites];
  }

  introduce(addresses: readonly string[]): void {
    this.#monitor.introduced = addresses;
    this.#wakeAndCompare();
  }

  async routes(question: RouteQuestion): Promise<RouteAnswer> {
    return (
      this.#routes?.answer(question) ??
      (await relayQuestion(this.#machine, this.#lastRead, question))
    );
  }

  async status(): Promise<Status> {
    // A command may be waiting for this machine.
    this.#wake();
    return {
      etcdFault: await describeFault(this.#machine.layout).catch(() => null),
      ready: processesOf(this.layout, 'etcd').length > 0 && diskProblem(this.layout) === null,
      applied: this.#reloadDue ? null : this.#applied,
      lookupDatabases: this.#logins?.lookupDatabases,
      configRevision: this.#configRevision,
      ...FLAGS_FOR_OLDEST_PEER.machine,
      ...this.#pools?.status,
      secrets: await readLocalSecrets(this.#machine.layout).then(versionOf, () => ''),
      daemonSecrets: await daemonUse(this.#machine.layout).catch(() => 'pending' as const),
      secretsLoaded: this.#reloadDue ? null : this.#secretsFollowed,
      presented: this.#presented.status,
      problems: [...this.#problems.values()],
    };
  }

  async overview(): Promise<Overview> {
    const { registry, voters = [], members = [] } = this.#lastRead ?? {};
    const rotation = registry ? rotationIn(registry, this.#machine) : null;
    return {
      quorum: this.#quorum,
      machines: (registry?.machines ?? []).map(({ name, address }) => ({
        name,
        address,
        voter: voters.includes(address),
        learner: members.some((one) => one.address === address && one.learner),
      })),
      compared: this.#monitor.compared,
      ...(members.length > 0 && !this.#isBusy() && { steadyEtcd: JSON.stringify(members) }),
      rotation: this.#lockedOut ? ownLockout(this.#machine) : rotation,
      problems: [...this.#problems.values()],
      etcdFault: this.#etcdFault,
      ...(this.#machine.witness && {
        witnessClock: { name: this.#machine.name, date: clock.wall().toUTCString() },
      }),
      hasOtherSite: Boolean(registry?.site),
      otherSite: this.sites.status,
    };
  }

  async run(): Promise<void> {
    const server = await listen(this.#machine, this);
    this.#server = server;
    this.log(`listening on port ${this.#machine.ports.machine}`);
    const { layout, cluster } = this.#machine;
    const watching = this.recovery.run(() => this.#finished);
    const monitoring = cluster.own_etcd
      ? Promise.all([this.#monitorEtcd(), this.#watchEtcdLeader()])
      : null;
    void followClocks(layout, () => this.#finished);
    const files = this.#monitorFiles();
    const logins = this.#logins?.run();
    const pools = this.#pools?.run();
    const reads = this.#reads?.run();
    const routes = this.#routes?.run();
    const hung = this.#pools && watchPgBouncer(this.#machine, this.#service, this.#pools);
    const sites = this.sites.run(() => this.#finished);
    while (!this.#finished) {
      await this.#attempt('correct the modes of the keys', () => this.#secretModes.correct());
      await this.#attempt('admit clients', () => admitClientsAgain(layout));
      if (cluster.own_etcd)
        await this.#attempt('correct etcd.yml', () => repairEtcdFile(layout, this.log));
      this.#etcdFault = await describeFault(layout).catch(() => null);
      await this.#attempt('renew the certificate', () => this.#renew());
      await this.#attempt('read the cluster', async () => this.#follow(await this.#read()));
      await this.#attempt('load the new certificate', () => this.#presented.check());
      await this.#attempt('reload', () => this.#reload());
      this.#logins?.wake();
      await this.#schedule.pause(this.#isBusy());
      await this.#schedule.yieldWhile(() => this.#watch.isSwitchingOver);
    }
    this.sites.wake();
    await sites;
    await files;
    await monitoring;
    await watching;
    await logins;
    await pools;
    await reads;
    await routes;
    await hung;
    server.close();
    this.healthReport.close();
    this.cluster.close();
  }

  #peers(): string[] {
    const { address, peers } = this.#machine;
    const known = this.#lastRead?.registry.machines.map((one) => one.address) ?? peers;
    return known.filter((one) => one !== address);
  }

  #wake(): void {
    this.#schedule.wake();
    // A round may be waiting for a login through PgBouncer.
    if (!this.#watch.isSwitchingOver) this.#logins?.wake();
  }

  #wakeAndCompare(): void {
    this.#monitor.requestComparison();
    this.#wake();
  }

  /** Whether the service waits for something that no watch would report. */
  #isBusy(): boolean {
    if (this.#lastRead === null || this.#problems.size > 0 || !this.#watch.isComplete) return true;
    if (this.#leaving || this.rotation.isWaiting || this.#presented.isWaiting) return true;
    if ([...this.#etcdDuties, ...this.#duties].some((duty) => duty.isWaiting?.())) return true;
    const { members, registry } = this.#lastRead;
    if (this.#monitor.compared.length < members.length) return true;
    return this.#machine.cluster.own_etcd && !hasFinalMembers(members, registry.machines);
  }

  async #monitorFiles(): Promise<void> {
    const { etc, tls, secrets, etcd, haproxy, pgbouncer, cert } = this.layout;
    const paths = [etc, tls, secrets, etcd, haproxy, pgbouncer, cert, ...secretFiles(this.layout)];
    for (let last = ''; !this.#finished; await nextTick()) {
      const clockOffset = Math.round((clock.wall().getTime() - clock.now()) / CLOCK_STEP_MS);
      const stamp = `${stampOf(paths)} ${clockOffset}`;
      if (stamp !== last) this.#wake();
      last = stamp;
    }
  }

  /** A loop of its own, because it waits for machines that are down. */
  async #monitorEtcd(): Promise<void> {
    const position = new PositionRecorder(clock, () => this.#wakeAndCompare());
    while (!this.#finished) {
      if (this.#watch.takeDoubt()) this.#monitor.requestComparison();
      await this.#attempt("compare etcd's members", () => this.#monitor.compareIfDue(this.cluster));
      await this.#attempt("record etcd's position", () => position.record(this.cluster));
      await (position.isSettled ? nextTick() : clock.wait(POSITION_MS));
    }
  }

  /** A loop of its own, because commits may be waiting for it. */
  async #watchEtcdLeader(): Promise<void> {
    const member = ownMember({ cluster: () => this.cluster, log: this.log });
    const watch = new StuckLeaderWatch(clock, member);
    for (; !this.#finished; await nextTick())
      await watch.check().catch((error: unknown) => this.log(messageOf(error)));
  }

  async #read(): Promise<Snapshot> {
    try {
      this.#lastRead = await this.cluster.read();
      this.#quorum = true;
      this.#lockedOut = false;
      const { members, voters } = this.#lastRead;
      const { etcd } = this.cluster;
      const urls = voters.map((address) => this.cluster.etcdUrl(address));
      this.#watch.follow(etcd, this.#machine.cluster.own_etcd ? urls : [etcd.currentUrl]);
      this.#monitor.memberCount = members.length;
      return this.#lastRead;
    } catch (error) {
      this.#quorum = false;
      const { address, peers, cluster } = await readMachine(this.#machine.layout);
      if (cluster.own_etcd)
        this.cluster.useAddresses([address, ...peers, ...this.#monitor.introduced]);
      await this.#attempt('follow the rotation', () => this.rotation.catchUp());
      return await explainLockout({ ...this.#machine, peers }, error).catch((cause: unknown) => {
        // An external etcd still admits the machine, which then catches up.
        this.#lockedOut ||= cluster.own_etcd && cause instanceof LockedOut;
        throw cause;
      });
    }
  }

  /** A failure is logged once, and does not keep the other duties from being done. */
  async #attempt(duty: string, work: () => Promise<void>): Promise<void> {
    try {
      await work();
      if (this.#problems.delete(duty)) this.log(`able to ${duty} again`);
    } catch (error) {
      const problem = `cannot ${duty}: ${messageOf(error)}`;
      if (this.#problems.get(duty) !== problem) this.log(problem);
      this.#problems.set(duty, problem);
    }
  }

  async #follow(snapshot: Snapshot): Promise<void> {
    await this.#attempt("keep a copy of etcd's keys", () => this.recovery.follow(snapshot));
    const machine = this.#machine;
    const request = await this.rotation.requestIn(snapshot.registry);
    const removed = isRemoved(snapshot.registry, request);
    this.#leaving = removed;
    if (!removed && !snapshot.registry.machines.some((one) => one.request === request)) {
      // This is the first machine, or etcd has lost the registry.
      await this.cluster.update(({ registry }) => withMachine(registry, { ...machine, request }));
      return;
    }
    // First, because the other work may wait for machines that are down.
    await this.#attempt('follow the rotation', () => this.rotation.follow(snapshot, request));
    for (const duty of this.#etcdDuties)
      await this.#attempt(duty.name, () => duty.follow(snapshot));
    if (removed) return await this.#attempt('leave the cluster', () => this.#leave(snapshot));
    await this.#attempt("update this machine's files", () => this.#apply(snapshot));
    for (const duty of this.#duties) await this.#attempt(duty.name, () => duty.follow(snapshot));
    if (!this.#problems.has(CERTIFICATE_DUTY))
      this.#secretsFollowed = await readLocalSecrets(machine.layout).then(versionOf, () => null);
    await this.#attempt('reload', () => this.#reload());
    await this.#pools?.follow(snapshot);
    const { config } = snapshot.view;
    if (config.kind === 'valid') this.#configRevision = config.modRevision;
  }

  async #apply(snapshot: Snapshot): Promise<void> {
    if (this.#applied === snapshot.membership) return;
    if (await updateHosts(this.cluster, snapshot)) this.#reloadDue = true;
    if (!this.#machine.witness) await updateHaproxy(this.#machine, snapshot);
    this.#applied = snapshot.membership;
    this.log(`machines: ${snapshot.registry.machines.map(({ name }) => name).join(', ')}`);
  }

  /** The daemon passes the reload on to PostgreSQL. etcd reads its certificate for each connection. */
  async #reload(): Promise<void> {
    if (!this.#reloadDue) return;
    await withoutHandshakes(this.#machine, () => reload(this.#machine.layout));
    this.#reloadDue = false;
  }

  async #renew(): Promise<void> {
    const { layout, cluster } = this.#machine;
    if (clock.now() - this.#renewedAt < RENEWAL_PAUSE_MS) return;
    const present = await readFile(layout.cert, 'utf8');
    const isDue = (): boolean =>
      isRenewalDue(present, cluster.certificate_seconds, clusterClock.wall());
    if (!isDue()) return;
    await compareClocks(layout);
    if (!isDue()) return;
    const certificate = await obtainCertificate(await readMachine(layout), layout);
    await writeAtomically(layout.cert, certificate, 0o600);
    await this.#loadCertificates();
    this.#renewedAt = clock.now();
    // The duties wait for etcd, and PostgreSQL can serve without it.
    if (!this.#machine.witness) await ensureServerCertificate(this.#machine);
    this.log('renewed the certificate');
  }

  async #loadCertificates(): Promise<void> {
    const { layout } = this.#machine;
    this.#reloadDue = true;
    this.#server?.setSecureContext(await secureContext(layout));
    // They may have been authorized by the former CA.
    this.#server?.closeIdleConnections();
    const former = this.cluster;
    this.cluster = new Cluster(await readMachine(layout));
    clock.after(RETIRE_MS, () => former.close());
  }

  /** Stops the services for good, and gives up the CA's key. The data directory stays. */
  async #leave({ members }: Snapshot): Promise<void> {
    const { layout, address, name, scope } = this.#machine;
    if (!(await exists(layout.removed)))
      await writeAtomically(layout.removed, `${name} was removed from ${scope}.\n`, 0o644);
    for (const path of [layout.caKey, layout.site]) await rm(path, { force: true });
    await deleteNextKeys(layout);
    const running = (['tenure', 'haproxy', 'pgbouncer'] as const).flatMap((program) =>
      processesOf(layout, program),
    );
    for (const found of running.filter(({ pid }) => !this.#stopping.has(pid))) {
      // Since version 1.23, PgBouncer waits for its clients after the first signal.
      if (found.command === 'pgbouncer') signalProcess(found, 'SIGINT');
      if (signalProcess(found, 'SIGTERM')) this.#stopping.add(found.pid);
    }
    this.#finished = running.length === 0 && !members.some((one) => one.address === address);
  }
}
