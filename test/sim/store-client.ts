/**
 * One daemon's way to the store: the network in between, and the ways in which the real one fails.
 * What a request does happens when it arrives, whether or not anybody is left to hear the answer.
 */
import type { Clock } from '../../src/base/clock.ts';
import { type Change, type Header, StoreUnavailable } from '../../src/store/keyvalue.ts';
import { Histories } from '../../src/store/reset/histories.ts';
import { type Call, MemoryCalls } from '../store/memory-calls.ts';
import type { DaemonProcess } from './process.ts';
import type { Random } from './random.ts';
import { STORE, type World } from './world.ts';

/** What the store is like at present. */
export class StoreWeather {
  /** When it last stopped losing requests, or answering late. */
  badUntil = Number.NEGATIVE_INFINITY;
  /** Nobody is answered. */
  outage = false;
  /** Longest extra delay of an answer, ms. */
  slowMs = 0;
  /** Share of requests, and of answers, that are lost. */
  lossRate = 0;
  /** Share of lost requests that arrive after all, seconds later. */
  lateRate = 0.3;
  /** Nodes whose next keep-alives are answered by the member that has just lost its leadership. */
  readonly deposed = new Map<string, number>();
  /** Nodes that may read from a member that lags, and by how many writes. */
  readonly behind = new Map<string, number>();
  /** Nodes whose watch tells nothing. */
  readonly unwatched = new Set<string>();
}

interface Written {
  readonly revision: number;
  /** Virtual ms. */
  readonly at: number;
  /** Of the store: revisions of one are nothing to another. */
  readonly history: number;
}

/** Before a read that got no answer is sent to another endpoint, ms. */
const ATTEMPT_MS = 700;

/** Before one is sent again whose answer was from the past, as in `store/etcd/endpoints.ts`, ms. */
const PAUSE_MS = { first: 50, last: 400 };

type Answer<T> = { readonly value: T } | { readonly error: unknown };

/** Writes that a look may still not know, and those before them: the last few are enough. */
const WRITES_KEPT = 100;

export class StoreClient extends MemoryCalls {
  readonly #world: World;
  readonly #node: string;
  readonly #process: DaemonProcess;
  readonly #clock: Clock;
  readonly #chance: Random;
  readonly #histories: Histories;
  /** This daemon's own writes, from when it knew of each. */
  readonly #written: Written[] = [];
  /** Patroni is exempt: it writes `/status` unconditionally, even after losing the leader key. */
  readonly #writesAreChecked: boolean;

  constructor(
    world: World,
    node: string,
    process: DaemonProcess,
    clock: Clock,
    daemon: 'tenure' | 'patroni',
  ) {
    super(world.store);
    this.#writesAreChecked = daemon === 'tenure';
    this.#world = world;
    this.#histories = new Histories(clock, 1);
    this.#node = node;
    this.#process = process;
    this.#clock = clock;
    this.#chance = world.random(`store ${node}`);
  }

  /** Revision in this store of the newest own write that this daemon knew of before `instant`, virtual ms; 0: none. */
  writtenBefore(instant: number): number {
    const last = this.#written.findLast(({ at }) => at < instant);
    return last?.history === this.store.histories ? last.revision : 0;
  }

  override watch(
    prefix: string,
    onChange: (changes: readonly Change[]) => void,
    onGap: (why: string) => void,
  ): { stop(): void } {
    const { network, store, scheduler, weather } = this.#world;
    let missed = false;
    let stopped = false;
    const tell = (call: () => void): void => {
      if (stopped || !this.#process.alive || weather.unwatched.has(this.#node)) return;
      if (!this.#reachable() || !network.open(STORE, this.#node)) {
        missed = true;
        return;
      }
      network.send(STORE, this.#node, () =>
        this.#process.deliver(() => {
          if (!stopped) call();
        }),
      );
    };
    const watcher = store.watch({
      prefix,
      onChange: (changes) => tell(() => onChange(changes)),
      onGap: (why) => tell(() => onGap(why)),
    });
    network.onHeal(() => {
      if (stopped || !missed || !this.#process.alive) return;
      missed = false;
      scheduler.after(this.#chance.between(50, 1500), () => tell(() => onGap('watch: again')));
    });
    return {
      stop: () => {
        stopped = true;
        watcher.stop();
      },
    };
  }

  close(): void {}

  #reachable(): boolean {
    const { network, weather } = this.#world;
    return !weather.outage && network.connected(this.#node, STORE);
  }

  protected call<T extends Header>(call: Call<T>): Promise<T> {
    const { name, kind, options } = call;
    const repeatable = kind !== 'write';
    if (options.timeoutMs <= 0)
      return Promise.reject(new StoreUnavailable(`${name}: no time left`, false));
    return new Promise((resolve, reject) => {
      let settled = false;
      let sent = false;
      let why = 'no answer in time';
      let pauseMs = PAUSE_MS.first;
      let cancelNext = (): void => undefined;
      const settle = (answer: Answer<T>): void => {
        settled = true;
        cancel();
        cancelNext();
        if ('error' in answer) reject(answer.error);
        else resolve(answer.value);
      };
      const giveUp = (): void =>
        settle({ error: new StoreUnavailable(`${name}: ${why}`, sent && !repeatable) });
      const cancel = this.#clock.after(options.timeoutMs, giveUp);
      const refuse = (refusal: string): void => {
        why = refusal;
        this.#histories.failed(0, kind, options);
        cancelNext();
        if (repeatable) cancelNext = this.#clock.after(pauseMs, attempt);
        else giveUp();
        pauseMs = Math.min(2 * pauseMs, PAUSE_MS.last);
      };
      const hear = (answer: Answer<T>, history: number): void => {
        if (settled) return;
        if ('error' in answer) {
          settle(answer);
          return;
        }
        const refusal = this.#histories.refusal(answer.value, kind, options);
        if (refusal === null) settle({ value: this.#accept(call, answer.value, history) });
        else refuse(refusal);
      };
      const attempt = (): void => {
        if (repeatable && options.timeoutMs > ATTEMPT_MS)
          cancelNext = this.#clock.after(ATTEMPT_MS, attempt);
        sent = this.#attempt(call, hear) || sent;
      };
      attempt();
    });
  }

  /** False when the request certainly never reaches the store. */
  #attempt<T extends Header>(
    call: Call<T>,
    hear: (answer: Answer<T>, history: number) => void,
  ): boolean {
    const history = this.store.histories;
    const { network, weather, scheduler } = this.#world;
    const refused = weather.outage && this.#chance.chance(0.5);
    if (refused || !network.open(this.#node, STORE)) {
      if (call.kind === 'write') {
        // A connection that cannot be made is known not to have carried anything.
        this.#clock.after(Math.min(call.options.timeoutMs, 50), () =>
          hear({ error: new StoreUnavailable(`${call.name}: no connection`, false) }, history),
        );
      }
      return false;
    }
    const lost = this.#chance.chance(weather.lossRate);
    if (lost && !this.#chance.chance(weather.lateRate)) return true;
    const wayMs = network.latency() + (lost ? this.#chance.between(500, 6000) : 0);
    scheduler.after(wayMs, () => {
      // Connections end with the servers.
      if (weather.outage || this.store.histories !== history) return;
      const answer = this.#take(call);
      if (this.#chance.chance(weather.lossRate)) return;
      const send = (): void =>
        network.send(STORE, this.#node, () => this.#process.deliver(() => hear(answer, history)));
      const laterMs = this.#chance.between(0, weather.slowMs);
      if (laterMs === 0) send();
      else scheduler.after(laterMs, send);
    });
    return true;
  }

  #take<T extends Header>(call: Call<T>): Answer<T> {
    const { weather, scheduler, witness } = this.#world;
    const { revision } = this.store.header();
    const checked = call.kind === 'write' && this.#writesAreChecked;
    const take = (): T => (checked ? witness.stores(this.#node, call.take) : call.take());
    try {
      const deposed = this.#deposed(call, weather.deposed.get(this.#node) ?? 0);
      return { value: deposed ?? this.#stale(call) ?? take() };
    } catch (error) {
      return { error };
    } finally {
      // Watchers are told by microtasks, which must have run before time passes.
      if (this.store.header().revision !== revision) scheduler.entered = true;
    }
  }

  #stale<T extends Header>({ lagging }: Call<T>): T | null {
    const writes = this.#world.weather.behind.get(this.#node);
    if (writes === undefined || lagging === undefined) return null;
    return this.#chance.chance(0.5) ? lagging(writes) : null;
  }

  /** Only what is answered without raft: a member that lost its leadership cannot serve a read. */
  #deposed<T extends Header>({ kind, options, deposed }: Call<T>, until: number): T | null {
    if (kind !== 'harmless' || deposed === undefined || this.#world.scheduler.now >= until)
      return null;
    const answer = deposed(this.store.raftTerm - 1);
    return this.#histories.refusal(answer, kind, options) === null ? answer : null;
  }

  #accept<T extends Header>({ kind }: Call<T>, answer: T, history: number): T {
    if (kind === 'write' && 'succeeded' in answer && answer.succeeded === true) {
      this.#written.push({ revision: answer.revision, at: this.#world.scheduler.now, history });
      if (this.#written.length > WRITES_KEPT) this.#written.shift();
    }
    const { clusterId } = this.#histories.header(answer);
    return clusterId === answer.clusterId ? answer : { ...answer, clusterId };
  }
}
