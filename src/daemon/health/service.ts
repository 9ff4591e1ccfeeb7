/** Runs the health checks in rounds of its own, and adds their results to the cluster status. The HA loop never waits for it. */

import { randomUUID } from 'node:crypto';
import { type Clock, within } from '../../base/clock.ts';
import { SingleFlight } from '../../base/single-flight.ts';
import { scaled, TIME_SCALE } from '../../base/time-scale.ts';
import { isPrimaryMoving } from '../../core/operations/switchover.ts';
import { Evidence } from '../../health/evidence.ts';
import type { Facts, MemberFacts } from '../../health/facts.ts';
import { findingKey } from '../../health/identity.ts';
import { healthOf } from '../../health/judge.ts';
import { awaitsChecks } from '../../health/pending.ts';
import { type Extent, Schedule } from '../../health/schedule.ts';
import { Tracker } from '../../health/tracker.ts';
import { withHealth } from '../../health/verdict.ts';
import type { Monitor } from '../../monitor/monitor.ts';
import type { PeerAccess } from '../../peers/peers.ts';
import type { ClusterStatus, MemberStatus } from '../../protocol/cluster-status.ts';
import type { Diagnostics } from '../../protocol/diagnostics.ts';
import type { ClusterHealth } from '../../protocol/health.ts';
import type { PeerChecks } from '../../protocol/health-schemas.ts';
import type { Snapshot } from '../../status/status.ts';
import type { CollectionOptions } from '../diagnostics.ts';
import { Collections, digestOf } from './collections.ts';
import { FindingsFile } from './findings-file.ts';

const ROUND_MS = scaled(15_000);
/** While a finding or a collection is pending. */
const QUICK_ROUND_MS = scaled(5000);
/** After a change in etcd. It keeps the round out of a takeover's way, and bounds the rate of rounds. */
const CHANGE_MS = 1000;
/** How long a round is postponed for a switchover, with which it would compete for the CPU. */
const SWITCHOVER_MS = 3000;
/** How long a round waits for the other sources. A later answer serves the next one. */
const SOURCES_MS = 1000;
/** A daemon that has just started has read neither etcd nor its peers. */
const FIRST_READ_MS = 10_000;

/** What tenure-machine knows, on the machines of `init` and `join`. */
export interface MachineSource {
  readonly facts: Pick<Facts, 'services' | 'ownEtcd' | 'rotation' | 'otherSite'>;
  /** Names etcd's members, if every machine has reported that all of them serve. */
  readonly steadyEtcd?: string | undefined;
  /** Never rejects. */
  refresh(): Promise<void>;
}

export interface HealthOptions {
  readonly clock: Clock;
  readonly stateDir: string;
  readonly monitor: Pick<
    Monitor,
    'clusterStatus' | 'nodeReport' | 'peerChecks' | 'start' | 'close'
  >;
  readonly status: { snapshot(): Snapshot; onChange(listener: () => void): () => void };
  readonly diagnose: (options: CollectionOptions) => Promise<Diagnostics>;
  readonly access: () => PeerAccess;
  /** The newest failover record. Subscribers hear of a change at once. */
  readonly lastFailover: () => unknown;
  readonly machines?: MachineSource | undefined;
  readonly onMachines?: () => void;
  readonly warn: (text: string) => void;
}

type Caller = 'doctor' | 'schedule';

export class HealthService {
  readonly #options: HealthOptions;
  readonly #collections: Collections;
  readonly #file: FindingsFile;
  readonly #schedule = new Schedule();
  readonly #listeners = new Set<(status: ClusterStatus) => void>();
  readonly #closed = new AbortController();
  readonly #sources = new SingleFlight(() => this.#readSources());
  #tracker: Tracker | null = null;
  #judged: { readonly from: ClusterStatus; readonly status: ClusterStatus } | null = null;
  readonly #collecting: Partial<Record<Caller, Promise<Diagnostics>>> = {};
  #wake = new AbortController();
  #startedAt = 0;
  #hasHadVerdict = false;
  #wantsCollection = false;
  #reloads = 0;
  #lastError = '';

  constructor(options: HealthOptions) {
    this.#options = options;
    this.#collections = new Collections(options.clock, options.access);
    this.#file = new FindingsFile(options.stateDir, options.warn);
  }

  start(): void {
    const { clock, monitor, status, lastFailover } = this.#options;
    this.#startedAt = clock.now();
    if (TIME_SCALE.warning) this.#options.warn(TIME_SCALE.warning);
    monitor.start();
    let topology = '';
    const unsubscribe = status.onChange(() => {
      const now = JSON.stringify([topologyOf(status.snapshot()), lastFailover()]);
      if (now !== topology) this.#wake.abort();
      topology = now;
    });
    this.#closed.signal.addEventListener('abort', unsubscribe);
    void this.#run();
  }

  close(): void {
    this.#closed.abort();
    this.#wake.abort();
    this.#options.monitor.close();
  }

  /** Delivers the status after each round. The returned function unsubscribes. */
  subscribe(listener: (status: ClusterStatus) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Starts a round within a second. */
  wake(): void {
    this.#wake.abort();
  }

  /** The local configuration was reloaded. */
  reloaded(): void {
    this.#reloads += 1;
    this.#wake.abort();
  }

  /** Every collected status is judged, so that `health` never contradicts the other fields. */
  async clusterStatus(options?: { readonly fresh?: boolean }): Promise<ClusterStatus> {
    const from = await this.#options.monitor.clusterStatus(options);
    try {
      if (this.#judged?.from !== from) this.#judged = { from, status: this.#judge(from) };
      return this.#judged.status;
    } catch (error) {
      this.#report(error);
      return from;
    }
  }

  async nodeReport(): Promise<Readonly<Record<string, unknown>>> {
    const { monitor, status, clock } = this.#options;
    const report = await monitor.nodeReport();
    const own = this.#collections.latest.get(status.snapshot().name);
    const checks: PeerChecks | null = this.#tracker && {
      keyDigest: this.#collections.keyDigest,
      collection: own
        ? { id: own.id, leader: own.leader, ageMs: Math.round(clock.now() - own.at) }
        : null,
      open: this.#tracker.open.map(({ finding, raised }) => ({
        key: findingKey(finding),
        since: finding.since,
        raised,
      })),
    };
    return { ...report, ...(checks && { checks }) };
  }

  /** Null: the key is not that of a member, or nothing has been collected. */
  async diagnosticsFor(key: string): Promise<Diagnostics | null> {
    const { monitor, status } = this.#options;
    const isMember = (): boolean =>
      [...monitor.peerChecks().values()].some(({ keyDigest }) => keyDigest === digestOf(key));
    if (!isMember()) await monitor.clusterStatus();
    return (
      (isMember() && this.#collections.latest.get(status.snapshot().name)?.diagnostics) || null
    );
  }

  /** For `doctor`. Concurrent callers share one collection, and the cluster's findings follow it. */
  diagnose(): Promise<Diagnostics> {
    return this.#collecting.doctor ?? this.#collect('doctor', { logins: true, etcd: true });
  }

  #collect(caller: Caller, extent: Extent): Promise<Diagnostics> {
    const { name, cluster, now: at } = this.#options.status.snapshot();
    const { latest } = this.#collections;
    const done = this.#options
      .diagnose({
        unattended: caller === 'schedule',
        earlier: extent.logins ? undefined : latest.get(name)?.diagnostics,
        earlierEtcd: extent.etcd ? undefined : latest.get(name)?.diagnostics.etcd,
      })
      .then((diagnostics) => {
        if ((latest.get(name)?.at ?? at) > at) return diagnostics;
        latest.set(name, {
          id: randomUUID(),
          leader: cluster?.leader?.name ?? null,
          at,
          diagnostics,
        });
        this.#schedule.collected(at, diagnostics, extent);
        this.#wake.abort();
        return diagnostics;
      })
      .finally(() => {
        delete this.#collecting[caller];
      });
    this.#collecting[caller] = done;
    return done;
  }

  async #run(): Promise<void> {
    const { clock, status } = this.#options;
    const { signal } = this.#closed;
    this.#tracker = new Tracker(await this.#file.load());
    for (let everyMs = QUICK_ROUND_MS; ;) {
      // The members' rounds coincide, so that one query of each server answers them all.
      const leftMs = everyMs - ((clock.wall().getTime() + CHANGE_MS) % everyMs);
      await clock.wait(leftMs, this.#wake.signal);
      const latest = clock.now() + SWITCHOVER_MS;
      do await clock.wait(CHANGE_MS, signal);
      while (!signal.aborted && isPrimaryMoving(status.snapshot().cluster) && clock.now() < latest);
      if (signal.aborted) return;
      const changed = this.#wake.signal.aborted;
      this.#wake = new AbortController();
      const pending = await this.#round(this.#tracker).catch((error: unknown) =>
        this.#report(error),
      );
      everyMs = pending || changed ? QUICK_ROUND_MS : ROUND_MS;
    }
  }

  /** @returns whether the next round is needed soon */
  async #round(tracker: Tracker): Promise<boolean> {
    const { clock } = this.#options;
    await within(clock, SOURCES_MS, 'the sources', this.#sources.run()).catch(() => undefined);
    const status = await this.clusterStatus();
    if (this.#closed.signal.aborted) return false;
    const { open, suspected } = tracker;
    this.#file.save(open);
    const next = this.#schedule.next({
      at: clock.now(),
      now: clock.wall().getTime(),
      status,
      configuration: this.#configuration(),
      open: open.map(({ finding }) => finding),
      suspected: suspected.filter(({ finding }) => finding.costly),
    });
    this.#wantsCollection = next !== null;
    if (next !== null && next !== 'soon' && Object.keys(this.#collecting).length === 0)
      this.#collect('schedule', next).catch((error: unknown) => this.#report(error));
    for (const listener of this.#listeners) listener(status);
    // A notification waits while the status says that the checks are confirming something.
    return next !== null || status.health?.confirming === true;
  }

  async #readSources(): Promise<void> {
    const { monitor, machines, onMachines } = this.#options;
    await Promise.all([
      machines?.refresh().then(onMachines),
      monitor
        .clusterStatus()
        .then((status) => this.#collections.fetch(status, monitor.peerChecks())),
    ]);
    this.#judged = null;
  }

  #configuration(): string {
    const { cluster } = this.#options.status.snapshot();
    return JSON.stringify([
      this.#reloads,
      cluster?.config.kind === 'valid' && cluster.config.modRevision,
      cluster?.leader?.name,
      cluster?.members.map(({ name, tenure }) => [name, tenure?.missing, tenure?.damage]),
      this.#collections.ruleChanges,
    ]);
  }

  #judge(status: ClusterStatus): ClusterStatus {
    const { clock, monitor, machines } = this.#options;
    const [at, peers, tracker] = [clock.now(), monitor.peerChecks(), this.#tracker];
    const leader = status.leader?.name ?? null;
    const members = status.members.map((member) =>
      this.#memberFacts(status, member, peers.has(member.name)),
    );
    const evidence = new Evidence({
      scope: status.scope,
      now: clock.wall().getTime(),
      options: [],
      leader:
        leader !== null || status.etcd.reachable
          ? { known: true, value: leader }
          : { known: false, why: 'etcd cannot be read' },
      status: { known: true, value: status },
      members,
      etcd: [],
      ...machines?.facts,
    });
    const times = members.flatMap(
      ({ name, diagnostics }) =>
        (diagnostics.known && this.#collections.latest.get(name)?.at) || [],
    );
    const ready =
      tracker !== null && (status.etcd.lastReadAt !== null || at - this.#startedAt > FIRST_READ_MS);
    if (ready)
      tracker.update({
        at,
        evidence,
        status,
        diagnosedAt: { oldest: Math.min(...times), newest: Math.max(...times) },
        peers: [...peers.values()].map(({ open }) => open),
      });
    const [open = [], suspected = []] = [tracker?.open, tracker?.suspected].map((all) =>
      all?.map(({ finding }) => finding),
    );
    const confirming = suspected.length > 0 || this.#wantsCollection;
    const health = {
      ...healthOf(evidence, status, open, suspected),
      ...(confirming && { confirming }),
    };
    const site = machines?.facts.otherSite;
    return withHealth(
      { ...status, ...(site?.known && { otherSite: site.value }) },
      ready ? this.#withPending(evidence.facts, health) : { ...health, checkedAt: null },
    );
  }

  #withPending(facts: Facts, health: ClusterHealth): ClusterHealth {
    // While the members are cloned, the level is `maintenance` although no costly check has run.
    this.#hasHadVerdict ||=
      health.level !== 'unknown' && facts.members.every(({ diagnostics }) => diagnostics.known);
    if (!awaitsChecks(facts, health)) return health;
    return { ...health, pending: this.#hasHadVerdict ? 'checks' : 'first-checks' };
  }

  #memberFacts(
    { source, leader }: ClusterStatus,
    { name, state, stale }: MemberStatus,
    checks: boolean,
  ): MemberFacts {
    const without = (why: string): MemberFacts => ({ name, diagnostics: { known: false, why } });
    if (name !== source && state === 'unknown')
      return { ...without(stale ?? state), unreachable: true };
    if (name !== source && !checks) return without('it runs Patroni, or refuses this member');
    const key = this.#options.status.snapshot().cluster?.members.find((one) => one.name === name);
    return {
      name,
      diagnostics: this.#collections.of(name, leader?.name ?? null),
      pendingSettings: Object.keys(key?.pendingRestartReason ?? {}),
    };
  }

  #report(error: unknown): void {
    const text = `the health checks failed, please report it as a bug: ${String(error)}`;
    if (text !== this.#lastError) this.#options.warn(text);
    this.#lastError = text;
  }
}

function topologyOf({ cluster, paused }: Snapshot): unknown {
  return [
    paused,
    cluster?.leader?.name,
    cluster?.members.map(({ name, role, state }) => [name, role, state]),
    cluster?.config.kind === 'valid' && cluster.config.modRevision,
    cluster?.sync?.standbys.length,
    cluster?.drained?.length,
    Boolean(cluster?.procedure?.heartbeat),
    cluster?.silences?.modRevision,
    cluster?.expected?.modRevision,
  ];
}
