/** The composition root: builds the etcd client, PostgreSQL, the HA runtime and the REST API. */

import { join } from 'node:path';
import { ApiListenError } from '../api/errors.ts';
import { allowedNetworks } from '../api/http/access.ts';
import { LoginHold } from '../api/http/login-hold.ts';
import type { Operator } from '../api/operator.ts';
import { patroniBody } from '../api/patroni.ts';
import { AgreedClock } from '../base/agreed-clock.ts';
import { type Clock, RealClock, within } from '../base/clock.ts';
import type { Log } from '../base/log/log.ts';
import { Measures } from '../base/measures.ts';
import { AddressCache, names } from '../base/net/dns.ts';
import { SingleFlight } from '../base/single-flight.ts';
import { accessFaults } from '../config/access.ts';
import {
  apiUrl,
  type Config,
  dynamicFaults,
  dynamicWarnings,
  notInForce,
  plainly,
  postgresOptions,
  readTls,
  refuseAnotherNode,
  refuseNewFaults,
  restOptions,
  watchdogOptions,
} from '../config/index.ts';
import { loadedCredentials } from '../config/loaded-credentials.ts';
import { addressText } from '../config/schema/address.ts';
import { withoutSecrets } from '../config/withheld-secrets.ts';
import type { SqlFacts } from '../core/model/model.ts';
import type { Settings } from '../core/model/settings.ts';
import { demotionFaults } from '../core/standby-cluster/section.ts';
import { type Guard, GuardError, noGuard } from '../fence/guard.ts';
import { GuardSupervisor } from '../fence/guard-supervisor.ts';
import { noWatchdog, type Watchdog } from '../fence/watchdog.ts';
import { linuxWatchdog, testingWatchdog } from '../fence/watchdog-device.ts';
import { WatchdogKeeper } from '../fence/watchdog-keeper.ts';
import { withLoginHold } from '../ha/act/poolers.ts';
import type { FailoverStorage } from '../ha/failovers/recorder.ts';
import { positionFields } from '../ha/log-fields.ts';
import type { Exit } from '../ha/loop.ts';
import { type BeforeCycle, Runtime } from '../ha/runtime.ts';
import { Monitor } from '../monitor/monitor.ts';
import { checkForDamage } from '../peers/damage-check.ts';
import { HttpMemberApi } from '../peers/member-api.ts';
import { HttpPeers } from '../peers/peers.ts';
import { Callbacks } from '../postgres/exec/callbacks.ts';
import { toolCounts } from '../postgres/exec/run.ts';
import { localScripts } from '../postgres/exec/scripts.ts';
import type { ToolName } from '../postgres/exec/tools.ts';
import { LocalPostgres } from '../postgres/local.ts';
import { watchLogins } from '../postgres/process/logins.ts';
import { RequirementsWatch } from '../postgres/requirements/watch.ts';
import { readUsers } from '../postgres/sql/encryption.ts';
import { withUsablePgpass } from '../postgres/sql/pgpass-place.ts';
import type { Scanner } from '../scan/scanner.ts';
import { DecisionLogFile } from '../state/decision-log.ts';
import { EtcdMembersFile } from '../state/etcd-members.ts';
import { FailoversFile } from '../state/failovers.ts';
import { NodeStateFile } from '../state/node-state.ts';
import type { Identity } from '../status/status.ts';
import { ClusterStore } from '../store/cluster.ts';
import { EtcdKeyValueStore, type EtcdOptions } from '../store/etcd/etcd.ts';
import { VoterWatch } from '../store/etcd/voter-watch.ts';
import { moveEtcdLeader, readVoters } from '../store/etcd/voters.ts';
import { readPublicKeys } from '../store/public-keys.ts';
import { Backups } from './backups.ts';
import { cloneTurnWaiter } from './clone-turn.ts';
import { configChecker } from './config-check/checker.ts';
import { Credentials } from './credentials.ts';
import { DamageWatch } from './damage/watch.ts';
import { collectDiagnostics } from './diagnostics.ts';
import { recordExpectedMembers } from './expected-members.ts';
import { DaemonFiles } from './file-facts.ts';
import { FullDisk } from './full-disk.ts';
import { HealthService, type MachineSource } from './health/service.ts';
import { IndexWatch } from './indexes/watch.ts';
import { named } from './loggers.ts';
import { readerCredentials } from './member-access.ts';
import { showNoloadbalance } from './noloadbalance.ts';
import { Notifications } from './notifications.ts';
import { Policy } from './policy.ts';
import { PoolerLoader } from './poolers.ts';
import { recordDaemon, replacePreviousDaemon } from './previous-daemon.ts';
import { ReadOnlyApi } from './read-only-api.ts';
import { newReplacements, type Replacements } from './replacements.ts';
import { type ListenerOptions, RestListener } from './rest-listener.ts';
import { newScanner } from './scans.ts';
import { followStoredLogin } from './stored-login.ts';
import { Tokens } from './tokens.ts';

/** Timeout for writing the cached copy of `/config`. */
const CACHE_MS = 1000;
/** Between two reads of etcd for `GET /api/db/keys`. It bounds the load that callers can cause. */
const KEYS_INTERVAL_MS = 100;

/** Only on a machine of `init` or `join`. */
export interface MachineHooks {
  readonly beforeCycle?: BeforeCycle;
  readonly machines?: (clocks: AgreedClock) => MachineSource;
}

export type DaemonHooks = MachineHooks &
  Pick<Operator, 'report'> & { readonly configFile?: string | undefined };

export class Daemon {
  readonly #report: Operator['report'];
  readonly #config: Config;
  readonly #log: Log;
  readonly #policy: Policy;
  readonly #postgres: LocalPostgres;
  readonly #etcd: EtcdKeyValueStore;
  readonly #store: ClusterStore;
  readonly #nodeState: NodeStateFile;
  readonly #etcdMembers: EtcdMembersFile;
  readonly #callbacks: Callbacks;
  readonly #runtime: Runtime;
  readonly #backups: Backups;
  readonly #health: HealthService;
  readonly #requirements: RequirementsWatch;
  readonly #poolerLoader: PoolerLoader;
  readonly #measures: Measures = new Measures(toolCounts, () => this.#postgres.archive.backlog());
  readonly #clock: Clock = new RealClock((ms) => this.#measures.lateness.observe(ms));
  /** For what the wall clock starts or ends. PostgreSQL's files are dated by {@link #clock}. */
  readonly #agreedClock = new AgreedClock(this.#clock);
  readonly #loginHold: LoginHold = new LoginHold(this.#clock, () => {
    const postmaster = this.#runtime.status.postgres?.postmaster;
    return postmaster?.kind === 'alive' ? watchLogins(postmaster.pid) : null;
  });
  readonly #addresses = new AddressCache(this.#clock);
  readonly #credentials: Credentials;
  readonly #tokens: Tokens;
  readonly #notifications: Notifications = this.#newNotifications();
  readonly #replacements: Replacements;
  readonly #fullDisk: FullDisk;
  readonly #damage: DamageWatch;
  readonly #indexes: IndexWatch;
  readonly #scanner: Scanner;
  readonly #voters = new VoterWatch(() => this.#credentials.tls.store, this.#clock);
  readonly #peers = new HttpPeers(() => this.#credentials.access.peers);
  /** The current local configuration. {@link #config} is the one that the daemon started with. */
  #local: Config;
  /** A reload during startup waits for this, so that the socket and the access rules always match. */
  readonly #listening = Promise.withResolvers<void>();
  #api: RestListener | null = null;
  #readOnlyApi: ReadOnlyApi | null = null;

  /** @throws ConfigError, PostgresError a certificate or key cannot be used */
  constructor(
    config: Config,
    baseLog: Log,
    mask?: (text: string) => string,
    { beforeCycle, machines, report, configFile }: DaemonHooks = {},
  ) {
    const log = this.#withPosition(baseLog);
    const clock = this.#clock;
    this.#config = config;
    this.#local = config;
    this.#credentials = new Credentials({
      clock,
      log: named('config', log),
      local: () => this.#local,
      renewRest: (rest) => this.#api?.renew(rest),
      renewStore: (store) => this.#etcd.renew(store),
      useStoreUrls: (urls) => this.#etcd.useUrls(urls),
      renewUsers: (users) => this.#postgres.changeUsers(users),
    });
    [this.#log, this.#report] = [log, report];
    for (const warning of this.#credentials.tls.warnings) named('config', log)('warning', warning);
    this.#policy = new Policy(config, named('config', log));
    this.#postgres = new LocalPostgres({
      ...withUsablePgpass(postgresOptions(config), (text) => log('warning', text)),
      clock,
      log: named('postgres', log),
    });
    const onCall: EtcdOptions['onCall'] = (kind, outcome, ms) => {
      this.#measures.request(kind, outcome, ms);
      if (outcome !== 'answered') this.#credentials.checkEtcdFiles();
    };
    const { state_dir: state } = config.tenure;
    this.#nodeState = new NodeStateFile(state, (text) => log('warning', text), clock, config.name);
    const members = new EtcdMembersFile(join(state, 'etcd.json'));
    this.#etcdMembers = members;
    this.#etcd = new EtcdKeyValueStore({ ...this.#credentials.tls.store, onCall, members }, clock);
    this.#store = this.#newStore();
    this.#callbacks = this.#newCallbacks();
    this.#runtime = new Runtime({
      identity: identityOf(() => this.#local),
      clock: this.#agreedClock,
      store: this.#store,
      postgres: this.#postgres,
      peers: this.#peers,
      nodeState: this.#nodeState,
      decisions: new DecisionLogFile(config.tenure.state_dir, (text) => this.#log('warning', text)),
      failovers: this.#failoverStorage(new FailoversFile(state)),
      mask,
      policy: this.#policy,
      guard: this.#guard(),
      watchdog: this.#watchdog(),
      onCallbackEvent: (event) => this.#callbacks.enqueue(event),
      scripts: localScripts(
        () => this.#policy.scripts,
        clock,
        named('postgres', log),
        () => this.#policy.server.timeouts,
      ),
      log: named('ha', log),
      measures: this.#measures,
      poolers: () => withLoginHold(clock, this.#loginHold, this.#poolerLoader.poolers),
      beforeCycle,
      onSeen: () => this.#onObserved(),
      onServerSeen: (sql) => this.#onServerSeen(sql),
      exclusiveWork: (seen) => this.#replacements.see(seen),
    });
    this.#postgres.awaitTurn = this.#newCloneTurn();
    this.#indexes = this.#newIndexWatch();
    this.#scanner = this.#newScanner();
    this.#damage = this.#newDamageWatch();
    this.#backups = this.#newBackups();
    this.#poolerLoader = this.#newPoolerLoader();
    this.#policy.onDrill = () => this.#poolerLoader.poolers?.followReadOnly();
    [this.#tokens, this.#fullDisk] = [this.#newTokens(), this.#newFullDisk()];
    this.#replacements = this.#newReplacements();
    [this.#requirements, this.#health] = [
      this.#newRequirements(),
      this.#newHealth(machines?.(this.#agreedClock), configFile),
    ];
  }

  #failoverStorage(file: FailoversFile): FailoverStorage {
    const commitCounts = () => this.#postgres.discarded.counts();
    return { key: this.#store.failovers, file, commitCounts };
  }

  #newCloneTurn(): LocalPostgres['awaitTurn'] {
    return cloneTurnWaiter({
      name: this.#config.name,
      clock: this.#clock,
      view: () => this.#runtime.status.snapshot().cluster,
      wakeLoop: () => this.#runtime.hint('a clone waits for its turn'),
    });
  }

  #newIndexWatch(): IndexWatch {
    const indexes = new IndexWatch(this.#postgres.parts, this.#runtime.status);
    this.#postgres.admission = indexes;
    return indexes;
  }

  #onServerSeen(sql: SqlFacts): void {
    this.#requirements.observed(sql);
    this.#indexes.observed(sql);
  }

  #newCallbacks(): Callbacks {
    return new Callbacks({
      commands: () => this.#policy.scripts.callbacks,
      scope: this.#config.scope,
      clock: this.#clock,
      log: named('callbacks', this.#log),
    });
  }

  #newRequirements(): RequirementsWatch {
    const { status } = this.#runtime;
    status.sortOrder.expectReads();
    return new RequirementsWatch({
      parts: this.#postgres.parts,
      callbacks: () => this.#policy.scripts.callbacks,
      onChange: (missing) => {
        status.missing = missing.map(({ what }) => what);
        this.#runtime.hint('the missing software has changed');
      },
      onCollations: (collations, postmasterStartTime) => {
        status.sortOrder.read(collations, postmasterStartTime);
        status.changed();
        this.#runtime.hint('the collations have been read');
      },
    });
  }

  #newStore(): ClusterStore {
    const { namespace, scope, name } = this.#config;
    const connect = (): EtcdKeyValueStore =>
      new EtcdKeyValueStore({ ...this.#credentials.tls.store, shortLived: true }, this.#clock);
    return new ClusterStore(this.#etcd, {
      namespace,
      scope,
      clock: this.#clock,
      retryTimeoutMs: this.#policy.settings.retryTimeoutMs,
      written: this.#nodeState.sync,
      apiUrl: apiUrl(this.#config),
      connUrl: identityOf(() => this.#config).connUrl,
      configHistory: {
        withoutSecrets,
        warn: (text) => named('config', this.#log)('warning', text),
        daemon: { name, connect },
      },
    });
  }

  #newReplacements(): Replacements {
    return newReplacements({
      config: () => this.#policy.config,
      postgres: this.#postgres,
      store: this.#store,
      nodeState: this.#nodeState,
      peers: this.#peers,
      policy: this.#policy,
      runtime: () => this.#runtime,
      noteRestore: (label, by) => this.#backups.noteRestore(label, by),
      indexesWithdrawn: () => this.#indexes.withdrawn(),
      awaitPoolers: async () => await this.#poolerLoader.poolers?.close(),
    });
  }

  #newNotifications(): Notifications {
    return new Notifications({
      clock: this.#agreedClock,
      log: (...record) => this.#log(...record),
      config: () => this.#local,
      snapshot: () => this.#runtime.status.snapshot(),
      failovers: () => this.#runtime.failovers().records,
      discarded: () => this.#postgres.discarded.list(),
      access: () => this.#credentials.access,
    });
  }

  #newBackups(): Backups {
    const options = {
      config: this.#config,
      clock: this.#agreedClock,
      etcd: this.#etcd,
      log: this.#log,
      access: () => this.#credentials.access.peers,
    };
    const backups = new Backups({ ...options, status: this.#runtime.status }, this.#policy);
    this.#postgres.planReplica = (request) => backups.planReplica(request);
    return backups;
  }

  #newHealth(machines: MachineSource | undefined, configFile: string | undefined): HealthService {
    const files = new DaemonFiles({
      configFile,
      local: () => this.#local,
      parts: this.#postgres.parts,
      isRunning: () => this.#runtime.status.snapshot().state === 'running',
      // Other checks report the programs of a clone and a rewind.
      missingTools: () => this.#postgres.missingTools(['postgres', 'pg_controldata', 'pg_waldump']),
    });
    const sources = {
      files: () => files.read(),
      backups: () => this.#backups.diagnose(),
      poolers: () => this.#poolerLoader.poolers?.diagnostics(),
      clock: this.#clock,
      local: () => this.#local,
      status: this.#runtime.status,
      policy: this.#policy,
      credentials: this.#credentials,
      postgres: this.#postgres.diagnostics,
      data: () => ({ ...this.#damage.health(), scans: this.#scanner.history }),
      software: () => this.#requirements.inventory('checks'),
    };
    return new HealthService({
      clock: this.#agreedClock,
      stateDir: this.#config.tenure.state_dir,
      monitor: this.#monitor(),
      status: this.#runtime.status,
      diagnose: (options) => collectDiagnostics(sources, options),
      access: () => this.#credentials.access.peers,
      lastFailover: () => this.#runtime.failovers().records[0],
      machines,
      onMachines: () => this.#voters.follow(machines?.steadyEtcd),
      warn: (text) => this.#log('warning', text),
    });
  }

  #newFullDisk(): FullDisk {
    return new FullDisk({
      postgres: this.#postgres,
      store: this.#store,
      configured: () => this.#policy.server.diskReserveBytes,
      onRefusal: () => this.#poolerLoader.poolers?.followReadOnly(),
      snapshot: () => this.#runtime.status.snapshot(),
    });
  }

  #newScanner(): Scanner {
    return newScanner({
      onDamage: (places) => this.#damage.found(places),
      parts: this.#postgres.parts,
      snapshot: () => this.#runtime.status.snapshot(),
      access: () => this.#credentials.access.peers,
    });
  }

  #newDamageWatch(): DamageWatch {
    return new DamageWatch({
      postgres: this.#postgres,
      scanner: this.#scanner,
      status: this.#runtime.status,
      backups: () => this.#backups.status(),
      wakeLoop: (why) => this.#runtime.hint(why),
    });
  }

  #newTokens(): Tokens {
    const tokens = new Tokens(this.#config.tenure.state_dir, named('api', this.#log));
    this.#store.tokens.onValue = (value) => void tokens.update(value);
    followStoredLogin(this.#store.restPassword, this.#credentials);
    return tokens;
  }

  #newPoolerLoader(): PoolerLoader {
    return new PoolerLoader(
      {
        clock: this.#clock,
        log: named('ha', this.#log),
        status: this.#runtime.status,
        peerTls: () => this.#credentials.access.peers.tls,
        proxyHolds: (address) => this.#loginHold.hasProxyAt(address),
        backends: () => this.#postgres.diagnostics.backends(),
        // A pooler would otherwise remember the read-only sessions of a drill after a real promotion.
        readOnly: () =>
          this.#policy.server.drill === 'open'
            ? { isOn: true, isApplied: true }
            : this.#fullDisk.readOnly,
        logins: () => this.#postgres.diagnostics.logins(),
      },
      this.#etcd,
    );
  }

  /** Adds leader, timeline and LSN to events. None is logged before the runtime exists. */
  #withPosition(log: Log): Log {
    return (level, text, fields) => {
      if (fields?.event === undefined) return log(level, text, fields);
      const snapshot = this.#runtime.status.snapshot();
      log(level, text, { ...positionFields(snapshot), ...fields });
    };
  }

  #onObserved(): Promise<void> {
    const { postgres, cluster } = this.#runtime.status.snapshot();
    this.#postgres.archive.receiveReports(cluster?.members ?? []);
    const saving = this.#policy.saveCache(postgres?.incarnation);
    // A hung data disk must not block the HA loop.
    return within(this.#clock, CACHE_MS, 'the copy of /config', saving).catch(() => undefined);
  }

  #guard(): Guard {
    const { postgresql, tenure } = this.#config;
    if (tenure.guard === 'off') {
      this.#log(
        'warning',
        'tenure.guard is off: nothing stops PostgreSQL while the daemon is dead or stopped',
      );
      return noGuard;
    }
    return new GuardSupervisor({
      clock: this.#clock,
      target: {
        dataDir: postgresql.data_dir,
        stateDir: tenure.state_dir,
        commands: this.#postgres.commands,
      },
      log: named('watchdog', this.#log),
      onKill: (why) => this.#runtime.guardKilledPostgres(why),
    });
  }

  #watchdog(): Watchdog {
    const { policy, device, testing } = watchdogOptions(this.#config);
    if (policy.mode === 'off') return noWatchdog;
    return new WatchdogKeeper({
      clock: this.#clock,
      policy,
      device,
      driver: testing ? testingWatchdog(device) : linuxWatchdog(device, this.#clock),
      ttlMs: () => this.#policy.settings.ttlMs,
      log: named('watchdog', this.#log),
      onChange: (why) => this.#runtime.hint(why),
    });
  }

  /**
   * Runs until the daemon is stopped or cannot safely continue. Known failures are returned, not thrown.
   * @param onStarted is called once the configuration can no longer make the start fail
   */
  async run(onStarted: () => void = () => undefined): Promise<Exit> {
    names.report = this.#log;
    const obstacle = await this.#loadState();
    if (obstacle !== null) return { code: 1, message: obstacle };
    // Bind the REST port first, so that a second daemon fails before it changes anything.
    const { host, port } = restOptions(this.#config).listen;
    const monitor = this.#health;
    const apiLog = named('api', this.#log);
    const apiOptions: ListenerOptions = {
      status: this.#runtime.status,
      host,
      port,
      freshen: () => this.#runtime.freshen(),
      loginHold: this.#loginHold,
      onProbe: (standby) => this.#runtime.probedBy(standby),
      operator: { ...this.#operator(), monitor },
      onError: (error) => apiLog('error', `REST API error: ${String(error)}`),
      onRefusal: (text) => apiLog('warning', text),
      auditLog: apiLog,
      tls: this.#credentials.tls.rest,
      headers: () => this.#credentials.access.headers,
    };
    const api = new RestListener(apiOptions);
    try {
      await api.open();
      this.#api = api;
      this.#readOnlyApi = new ReadOnlyApi(apiOptions, apiLog);
      this.#readOnlyApi.configure(this.#local);
      this.#listening.resolve();
      this.#resolveAllowlist();
      void this.#credentials.checkOwnTls();
    } catch (error) {
      if (!(error instanceof ApiListenError)) throw error;
      return { code: 1, message: error.message };
    }
    const unwatch = this.#startWatches();
    monitor.subscribe((status) => this.#notifications.observe(status));
    monitor.start();
    void this.#fullDisk.run(() => monitor.clusterStatus());
    let restarts = false;
    try {
      await Promise.all([this.#runtime.observeAtStartup(), this.#backups.start()]);
      await this.#poolerLoader.configure(this.#local);
      void this.#notifications.refresh();
      onStarted();
      const [exit] = await Promise.all([this.#runtime.run(), this.#record()]);
      restarts = exit.restarts === true;
      return exit;
    } catch (error) {
      if (error instanceof GuardError) return { code: 1, message: error.message };
      // Otherwise the process would linger without an HA loop, and look healthy to the service manager.
      return { code: 1, message: `unexpected error, please report it as a bug: ${String(error)}` };
    } finally {
      this.#replacements.close();
      this.#indexes.close();
      // The next daemon resumes the poolers, once the upgraded primary runs.
      if (!restarts) await this.#poolerLoader.poolers?.close();
      unwatch();
      this.#fullDisk.close();
      this.#notifications.close();
      this.#backups.close();
      monitor.close();
      await Promise.all([api.close(), this.#readOnlyApi?.close(), this.#damage.close()]);
      await this.#postgres.close();
      this.#store.close();
      await this.#callbacks.stopped();
    }
  }

  /** Returns a function that stops them. */
  #startWatches(): () => void {
    const stopped = new AbortController();
    stopped.signal.addEventListener('abort', this.#credentials.watch());
    void this.#scanner.run(stopped.signal);
    void this.#damage.run();
    showNoloadbalance(this.#runtime.status, this.#postgres.parts);
    void this.#postgres.discarded.run(stopped.signal);
    void this.#voters.run(stopped.signal, () => this.#health.wake());
    void recordExpectedMembers(
      {
        clock: this.#clock,
        log: this.#log,
        store: this.#store,
        snapshot: () => this.#runtime.status.snapshot(),
        replicasFile: () => this.#local.tenure.replicas_file,
      },
      stopped.signal,
    );
    return () => stopped.abort();
  }

  /** Returns why the daemon cannot start, or null. */
  async #loadState(): Promise<string | null> {
    // These run in parallel, because clients may be waiting for this node.
    const [previous, missing, unreadable] = await Promise.all([
      replacePreviousDaemon(this.#config.tenure.state_dir, this.#clock, this.#peers),
      this.#policy
        .loadCache()
        .then(() => this.#postgres.missingTools(neededTools(this.#policy.settings))),
      Promise.all([
        this.#nodeState.load(),
        this.#etcdMembers.load(),
        this.#tokens.load(),
        this.#damage.load(),
        this.#indexes.load(),
        this.#replacements.start(),
      ]).then(
        () => null,
        (error: unknown) => `${this.#config.tenure.state_dir} cannot be read: ${String(error)}`,
      ),
    ]);
    if (unreadable !== null) return unreadable;
    if (previous.kind === 'healthy') return previous.why;
    if (previous.kind === 'ended') this.#log('warning', previous.why);
    if (missing.length > 0) return missing.join('; ');
    // slots.json may be missing, and the cached /config also names the slots that came from the configuration.
    if (this.#policy.seenConfig !== null)
      this.#nodeState.slots.add(this.#policy.settings.permanentSlots);
    return null;
  }

  #monitor(): Monitor {
    const { status } = this.#runtime;
    return new Monitor({
      clock: this.#agreedClock,
      clocks: this.#agreedClock,
      status,
      statistics: () => this.#postgres.statistics.read(),
      failedLogin: () => this.#postgres.failedLogin,
      disks: this.#postgres.statistics.disks,
      reserve: () => this.#fullDisk.status,
      patroniBody,
      activity: () => ({
        job: status.jobProgress(),
        decisions: status.recentDecisions(),
        actions: this.#runtime.actions.list(),
        notifications: this.#notifications.receivers(),
        discarded: this.#postgres.discarded.list(),
      }),
      failovers: () => this.#runtime.failovers(),
      backup: () => this.#backups.status(),
      etcdVoters: (answering) => this.#voters.voters(answering),
      leaseRemaining: (leaseId) => this.#store.leaseRemaining(leaseId),
      tls: () => this.#credentials.access.peers.tls,
      credentials: () => readerCredentials(this.#credentials.access),
      onError: (error) => this.#log('error', `monitoring error: ${String(error)}`),
    });
  }

  #drains(): Operator['drains'] {
    const voters = new SingleFlight(() =>
      readVoters(
        this.#credentials.tls.store,
        this.#clock,
        this.#config.postgresql.connect_address.host,
      ),
    );
    return {
      write: (name, drain) => this.#store.writeDrained(name, drain),
      etcdVoters: () => voters.run(),
      moveEtcdLeader: (to) => moveEtcdLeader(this.#credentials.tls.store, this.#clock, to),
    };
  }

  /** The operations that the REST API can invoke. */
  #operator(): Operator {
    const keys = new SingleFlight(
      () => readPublicKeys(this.#etcd, this.#config),
      () => this.#clock.wait(KEYS_INTERVAL_MS),
    );
    const history = new SingleFlight(() => this.#store.readConfigHistory());
    return {
      clock: this.#agreedClock,
      store: this.#store,
      scanner: this.#scanner,
      damage: {
        checkNow: () => this.#damage.checkNow(),
        checkOn: (members) =>
          checkForDamage(new HttpMemberApi(this.#credentials.access.peers), members),
      },
      tokensKey: this.#store.tokens,
      writeProcedure: (write) => this.#store.writeProcedure(write),
      drains: this.#drains(),
      expected: { replace: (...write) => this.#store.writeList('expected', ...write) },
      silences: { replace: (...write) => this.#store.writeList('silences', ...write) },
      upgrade: this.#replacements.upgrade,
      restore: this.#replacements.restore,
      publicKeys: () => keys.run(),
      configHistory: () => history.run(),
      peers: this.#peers,
      peerTls: () => this.#credentials.access.peers.tls,
      requests: this.#runtime.requests,
      actions: this.#runtime.actions,
      snapshot: () => this.#runtime.status.snapshot(),
      onChange: (listener) => this.#runtime.status.onChange(listener),
      hint: (why) => this.#runtime.hint(why),
      checkConfig: (before, after, view) => {
        const { members } = view;
        const patroni = members.filter((member) => member.tenure === null && member.leaseId);
        const names = patroni.map(({ name }) => name).filter((name) => name !== this.#config.name);
        return [
          ...dynamicFaults(before, after, names),
          ...demotionFaults(before, after, members),
          ...accessFaults(before, after, view),
        ];
      },
      configChecks: configChecker(
        () => ({
          config: this.#local,
          parts: this.#postgres.parts,
          cluster: this.#runtime.status.snapshot().cluster,
        }),
        () => this.#credentials.access.peers,
      ),
      configWarnings: dynamicWarnings,
      settingsBy: (config) => this.#policy.effectiveWith(config).settings,
      plainConfig: plainly,
      lastConfig: () => this.#policy.seenConfig,
      agree: (request) => this.#runtime.failsafe.agree(request),
      pools: () => this.#poolerLoader.poolers?.pools(),
      diagnose: () => this.#health.diagnose(),
      inventory: () => this.#requirements.inventory('plan'),
      report: this.#report,
      diagnosticsFor: (key) => this.#health.diagnosticsFor(key),
      notifications: this.#notifications,
      reload: () => process.kill(process.pid, 'SIGHUP'),
      access: () => ({
        ...this.#credentials.access.rest,
        tokens: this.#tokens.current,
        addressesOf: (host) => this.#addresses.of(host),
      }),
    };
  }

  /** Resolves the allowlist's host names in advance, or the first request from each would be refused. */
  #resolveAllowlist(): void {
    const { status } = this.#runtime;
    const { access } = this.#operator();
    allowedNetworks(access(), null);
    status.onChange(() => allowedNetworks(access(), status.snapshot().cluster));
  }

  /** Handles SIGTERM and SIGINT. */
  stop(): void {
    this.#runtime.stop();
    this.#replacements.close();
    this.#backups.close();
  }

  /**
   * Validates a reloaded configuration (SIGHUP) completely, without changing anything.
   * @returns a function that applies it
   * @throws ConfigError, PostgresError if it is for another node, or a certificate or key is unusable
   */
  prepare(config: Config): () => Promise<void> {
    refuseAnotherNode(this.#config, config);
    refuseNewFaults(this.#local, config);
    const tls = readTls(config);
    const users = postgresOptions(config);
    readUsers(users);
    const configLog = named('config', this.#log);
    return async () => {
      await this.#listening.promise;
      const url = apiUrl(config);
      if (url !== apiUrl(this.#local)) await this.#checkUrlCanChange();
      const { listen } = restOptions(config);
      if (await this.#api?.move({ ...listen, tls: tls.rest })) {
        const where = `${addressText({ ...listen, host: listen.host || '*' })} (${tls.rest === null ? 'HTTP' : 'HTTPS'})`;
        named('api', this.#log)('info', `the REST API now listens on ${where}`);
      }
      if (url !== apiUrl(this.#local)) this.#store.apiUrl = url;
      for (const warning of tls.warnings) configLog('warning', warning);
      for (const line of notInForce(this.#config, this.#local, config)) configLog('warning', line);
      this.#local = config;
      this.#readOnlyApi?.configure(config);
      await this.#credentials.reload(tls, users);
      allowedNetworks(this.#operator().access(), null);
      await this.#poolerLoader.configure(config);
      this.#postgres.requestReload();
      this.#policy.reload(config);
      void this.#backups.apply();
      void this.#notifications.refresh();
      await this.#runtime.applyPolicy();
      this.#runtime.hint('reload');
      this.#health.reloaded();
      void this.#record();
    };
  }

  #record(): Promise<void> {
    const loaded = loadedCredentials(this.#local, this.#credentials.tls);
    return recordDaemon(this.#config.tenure.state_dir, apiUrl(this.#local), loaded);
  }

  /** A leader in failsafe mode calls the published URLs, and is fenced if one does not answer. */
  async #checkUrlCanChange(): Promise<void> {
    if (!this.#policy.settings.failsafeMode) return;
    await this.#store.read().catch(() => {
      throw new Error(
        'the REST URL cannot change in failsafe mode while etcd is unreachable; reload again when etcd is back',
      );
    });
  }
}

/** Only the REST URL follows a reload. */
function identityOf(local: () => Config): Identity {
  const config = local();
  const { connect_address: server, proxy_address: proxy, database } = config.postgresql;
  return {
    scope: config.scope,
    name: config.name,
    connUrl: `postgres://${addressText(server)}/${database}`,
    ...(proxy && { proxyUrl: `postgres://${addressText(proxy)}/${database}` }),
    get apiUrl() {
      return apiUrl(local());
    },
  };
}

/** The tools that may be needed later. They are checked at startup, so that a failover does not miss one. */
function neededTools(settings: Settings): readonly ToolName[] {
  return [
    'postgres',
    'pg_controldata',
    'pg_waldump',
    'pg_basebackup',
    ...(settings.mayBootstrap ? (['initdb'] as const) : []),
    ...(settings.usePgRewind ? (['pg_rewind'] as const) : []),
  ];
}
