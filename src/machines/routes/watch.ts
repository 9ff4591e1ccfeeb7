/** Observes this machine's routes to the primary and the standbys, and carries out what decide.ts makes of them. */
import { existsSync } from 'node:fs';
import { clock } from '../../base/clock.ts';
import type { Known } from '../../core/model/known.ts';
import type { RoutesHealth } from '../../protocol/machine-services.ts';
import { readsIn } from '../haproxy/read-servers.ts';
import { primaryIn, type Statistics, serversIn } from '../haproxy/statistics.ts';
import type { Service } from '../pgbouncer/logins.ts';
import type { Machine } from '../settings.ts';
import { readSite } from '../sites/trust.ts';
import { nextTick, TICK_MS } from '../system/tick.ts';
import {
  type Closure,
  closureFor,
  excludes,
  failsFor,
  type ReadServer,
  type WriteRoute,
} from './decide.ts';
import { askOrEndHaproxy } from './hung-proxies.ts';
import { UNPROBED } from './path-history.ts';
import { PathProber } from './path-prober.ts';
import { pathsHealth } from './paths-health.ts';
import { PeerReports } from './peer-reports.ts';
import { closePorts, excludeFromReads, includeInReads, openPorts } from './ports.ts';
import type { RouteAnswer, RouteQuestion } from './route-report.ts';

const LOOK_TICKS = 2;
const LOOK_MS = LOOK_TICKS * TICK_MS;
/** The pause between two looks while a route is in doubt. */
const DOUBT_MS = 500;
/** A path without clients is probed only for `doctor`. */
const UNUSED_MS = 15_000;
/** A switchover is over by then, and the requests would compete with it. */
const ASK_AFTER_MS = 1500;
/** Longer than the pause between two questions. */
const EXAMINE_MS = 2500;

/** What the rounds of tenure-machine know. */
export interface Surroundings {
  /** The addresses of the other machines, including witnesses. */
  peers(): readonly string[];
  reachesEtcd(): boolean;
}

export class RouteWatch {
  /** From the last look. */
  statistics: Known<Statistics> = { known: false, why: 'HAProxy has not been asked yet' };
  health: RoutesHealth | undefined;
  readonly #machine: Machine;
  readonly #service: Service;
  readonly #surroundings: Surroundings;
  readonly #peers: PeerReports;
  /** By address. */
  readonly #probers = new Map<string, PathProber>();
  /** Advances with the looks, and by little more than their pause, so that a stall of this process is no failure. */
  #now = 0;
  #lookedAt = clock.now();
  #primary: string | null = null;
  #noPrimarySince: number | null = null;
  #servingSince: number | null = null;
  /** By address: since when the daemon's port has not accepted HAProxy's checks. */
  #unreachedSince = new Map<string, number>();
  #closure: Closure | null = null;
  #excluded: ReadonlySet<string> = new Set();
  #hasSetReads = false;
  #isInDoubt = false;

  constructor(machine: Machine, service: Service, surroundings: Surroundings) {
    this.#machine = machine;
    this.#service = service;
    this.#surroundings = surroundings;
    this.#peers = new PeerReports(machine);
  }

  async run(): Promise<void> {
    const { attempt, isFinished } = this.#service;
    while (!isFinished()) {
      await attempt("watch this machine's routes", () => this.#step());
      await (this.#isInDoubt ? clock.wait(DOUBT_MS) : nextTick(LOOK_TICKS));
    }
    this.#peers.forget();
    for (const prober of this.#probers.values()) prober.close();
  }

  /** The answer to `/routes`. */
  answer({ doubted }: RouteQuestion): RouteAnswer {
    const { address } = this.#machine;
    for (const one of [...doubted, this.#primary ?? ''])
      this.#probers.get(one)?.examine(EXAMINE_MS);
    // The look is waiting for an HAProxy that hangs.
    if (clock.now() - this.#lookedAt > 2 * LOOK_MS) return { address };
    const since = failsFor(this.#writeRoute()) === null ? this.#servingSince : null;
    const servingMs = since === null ? null : this.#now - since;
    const steadyPaths = [...this.#probers].flatMap(([to, { state }]) => (state.isSteady ? to : []));
    return { address, report: { primary: this.#primary, servingMs, steadyPaths } };
  }

  async #step(): Promise<void> {
    await this.#observe();
    const route = this.#writeRoute();
    const readServers = this.#readServers();
    await this.#askPeers(route, readServers);
    const peers = this.#peers.answers;
    const reachesEtcd = this.#surroundings.reachesEtcd();
    const closure = closureFor({ route, peers, reachesEtcd, closure: this.#closure });
    const excluded = readServers.filter((one) => excludes(one, peers));
    const serves = closure === null && failsFor(route) === null && this.#primary !== null;
    this.#servingSince = serves ? (this.#servingSince ?? this.#now) : null;
    await this.#setPorts(closure);
    await this.#setReads(excluded);
    this.health = this.#healthNow();
  }

  async #observe(): Promise<void> {
    const before = this.statistics;
    const now = await askOrEndHaproxy(this.#machine, this.#service.log);
    this.statistics = now;
    this.#now += Math.min(clock.now() - this.#lookedAt, this.#isInDoubt ? 2 * DOUBT_MS : LOOK_MS);
    this.#lookedAt = clock.now();
    const primary = now.known ? primaryIn(now.value)?.host : undefined;
    this.#primary = primary ?? this.#primary;
    // An HAProxy that has just started gets the whole time for its first checks.
    if (primary !== undefined || (now.known && !before.known)) this.#noPrimarySince = null;
    if (primary === undefined && (await this.#expectsPrimary())) this.#noPrimarySince ??= this.#now;
    else this.#noPrimarySince = null;
    if (!now.known) return;
    const unreached = serversIn(now.value, 'leader').filter((one) => one.check_status === 'L4TOUT');
    this.#unreachedSince = new Map(
      unreached.map(({ host }) => [host, this.#unreachedSince.get(host) ?? this.#now]),
    );
    this.#probePaths(now.value, before);
  }

  /** A standby site has no primary, so its machines close only if they are cut off. */
  async #expectsPrimary(): Promise<boolean> {
    if ((await readSite(this.#machine.layout))?.leads !== false) return true;
    this.#primary = null;
    return !this.#surroundings.reachesEtcd();
  }

  /** A path is probed at each look while clients may be using it. The path to this machine has no network, and is probed only in doubt. */
  #probePaths(statistics: Statistics, before: Known<Statistics>): void {
    const hosts = serversIn(statistics, 'leader').map(({ host }) => host);
    for (const [host, prober] of this.#probers)
      if (!hosts.includes(host)) {
        prober.close();
        this.#probers.delete(host);
      }
    const { open, all } = readsIn(statistics);
    const hasReads = open > 0 || (before.known && all !== readsIn(before.value).all);
    for (const host of hosts) {
      const prober = this.#probers.getOrInsertComputed(
        host,
        () => new PathProber(this.#machine, host),
      );
      const isPrimary = host === this.#primary;
      const isDoubted =
        prober.state.fault !== null ||
        this.#unreachedSince.has(host) ||
        (isPrimary && this.#noPrimarySince !== null && this.#isInDoubt);
      if (isDoubted) prober.probeEvery(TICK_MS);
      else if (host !== this.#machine.address)
        prober.probeEvery(isPrimary || hasReads ? TICK_MS : UNUSED_MS);
    }
  }

  #writeRoute(): WriteRoute {
    return {
      primary: this.#primary,
      noPrimaryMs: this.#noPrimarySince === null ? null : this.#now - this.#noPrimarySince,
      path: this.#probers.get(this.#primary ?? '')?.state ?? UNPROBED,
    };
  }

  #readServers(): ReadServer[] {
    const servers = this.statistics.known ? serversIn(this.statistics.value, 'replicas') : [];
    return servers.map(({ host, status }) => ({
      address: host,
      path: this.#probers.get(host)?.state ?? UNPROBED,
      isUp: !status.startsWith('DOWN'),
      isExcluded: this.#excluded.has(host),
    }));
  }

  async #askPeers(route: WriteRoute, readServers: readonly ReadServer[]): Promise<void> {
    const failingMs = failsFor(route);
    const doubted = readServers.flatMap((one) =>
      one.isUp && one.path.isSuspect ? one.address : [],
    );
    const mustAsk =
      this.#closure !== null ||
      doubted.length > 0 ||
      (failingMs === null ? route.path.isSuspect : failingMs >= ASK_AFTER_MS);
    this.#isInDoubt = mustAsk || failingMs !== null;
    if (mustAsk) await this.#peers.ask(this.#surroundings.peers(), { doubted });
    else this.#peers.forget();
  }

  /** The file also tells a restarted service that the ports are closed. */
  async #setPorts(closure: Closure | null): Promise<void> {
    const { log } = this.#service;
    const { statistics } = this;
    if (closure !== null) {
      if (this.#closure === null)
        log(`closing the ports for clients, so that they try another machine: ${closure.why}`);
      this.#closure = closure;
      await closePorts(this.#machine, closure, statistics.known ? statistics.value : null);
    } else if (this.#closure !== null || existsSync(this.#machine.layout.portsClosed)) {
      await openPorts(this.#machine);
      this.#closure = null;
      log('opened the ports for clients again');
    }
  }

  /** HAProxy's own state decides what is sent, because a reload or a restart of either program forgets an exclusion. */
  async #setReads(excluded: readonly ReadServer[]): Promise<void> {
    if (!this.statistics.known) return;
    const { log } = this.#service;
    const before = this.#excluded;
    // Later, a server without checks is one that tenure.lua gives a rest.
    const isFirst = !this.#hasSetReads;
    this.#hasSetReads = true;
    this.#excluded = new Set(excluded.map(({ address }) => address));
    for (const server of serversIn(this.statistics.value, 'replicas')) {
      const { host, status, check_status: check } = server;
      const isDown = status.startsWith('DOWN');
      const isUnchecked = check === '';
      if (this.#excluded.has(host)) {
        if (!before.has(host)) log(`sending no reads to ${host}, because the path to it fails`);
        if (!isDown || !isUnchecked) await excludeFromReads(this.#machine, server);
      } else if (before.has(host) || (isFirst && isDown && isUnchecked)) {
        await includeInReads(this.#machine, server);
        if (before.has(host)) log(`the path to ${host} works again`);
      }
    }
  }

  #healthNow(): RoutesHealth {
    const checks = this.statistics.known ? serversIn(this.statistics.value, 'leader') : [];
    const paths = checks
      .filter(({ host }) => host !== this.#machine.address)
      .map(({ host, check_status: check }) => ({
        to: host,
        path: this.#probers.get(host)?.state ?? UNPROBED,
        check,
        unreachedMs: this.#now - (this.#unreachedSince.get(host) ?? this.#now),
        isAvoided: this.#excluded.has(host) || (this.#closure !== null && host === this.#primary),
      }));
    return { ...(this.#closure && { closed: this.#closure.why }), paths: pathsHealth(paths) };
  }
}
