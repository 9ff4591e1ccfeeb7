/**
 * A member that runs Patroni 4 instead of Tenure: one HA cycle after the other, as the contract describes them
 * (sections 2, 3 and 5), without watchdog, callbacks, bootstrap, synchronous and failsafe mode.
 */
import type { Clock } from '../../../src/base/clock.ts';
import { slotName } from '../../../src/core/model/names.ts';
import type { MemberAddress } from '../../../src/peers/member-status.ts';
import type { Peers } from '../../../src/peers/peers.ts';
import { keysOf } from '../../../src/store/codec/keys.ts';
import { StoreUnavailable } from '../../../src/store/keyvalue.ts';
import type { DaemonProcess } from '../process.ts';
import type { StoreClient } from '../store-client.ts';
import type { Machine, World } from '../world.ts';
import { PatroniHands } from './hands.ts';
import { PatroniKeys } from './keys.ts';
import { healthiest } from './race.ts';
import { answerTo } from './request.ts';
import { body, historyRows, type Known, memberRecord, statusOf } from './told.ts';
import type { FailoverRequest, MemberRecord, View } from './view.ts';

export interface PatroniOptions {
  readonly world: World;
  readonly machine: Machine;
  readonly process: DaemonProcess;
  readonly clock: Clock;
  readonly client: StoreClient;
  readonly peers: Peers;
  readonly prefix: readonly [namespace: string, scope: string];
}

const PEERS_MS = 2000;
/** How long Patroni waits after releasing the leader key, in ms. */
const RELEASED_MS = 2000;
const SHUT_DOWN_MS = 1000;

export class Patroni {
  readonly process: DaemonProcess;
  readonly #options: PatroniOptions;
  readonly #hands: PatroniHands;
  readonly #keys: PatroniKeys;
  #view: View | null = null;
  /** Last view in which somebody led. */
  #locked: View | null = null;
  /** The one background action, and what it is called. */
  #job: string | null = null;
  /** A start has been tried since the last cycle. */
  #recovering = false;
  #wasPrimary: boolean;
  #checkpointDone = true;
  #stopping = false;
  #wake: () => void = () => undefined;
  #ended: () => void = () => undefined;
  /** Slots of members that were there in this life: member_slots_ttl is longer than any run. */
  readonly #kept = new Set<string>();

  constructor(options: PatroniOptions) {
    const { world, machine, process, clock, client, prefix } = options;
    this.#options = options;
    this.process = process;
    this.#hands = new PatroniHands(world, machine, process, clock);
    const keys = keysOf(...prefix);
    this.#keys = new PatroniKeys(client, keys, machine.name, world.random(`keys ${machine.name}`));
    this.#wasPrimary = !machine.disk.standbySignal;
    client.watch(
      keys.prefix,
      (changes) => {
        if (changes.some(({ key }) => key === keys.leader || key === keys.config)) this.#wake();
      },
      () => undefined,
    );
  }

  get paused(): boolean {
    return this.#view?.config?.pause === true;
  }

  get #mayRemove(): boolean {
    const postgresql = (this.#view?.config?.postgresql ?? {}) as Readonly<Record<string, unknown>>;
    return postgresql.remove_data_directory_on_diverged_timelines === true;
  }

  /** `GET /primary` is 200. */
  get leads(): boolean {
    const { machine } = this.#options;
    return machine.server.serves && this.#view?.leader?.name === machine.name;
  }

  /** Resolves when it has been told to stop, and has. */
  async run(): Promise<void> {
    void this.#cycles();
    await new Promise<void>((resolve) => {
      this.#ended = resolve;
    });
  }

  /** SIGTERM. */
  terminate(): void {
    if (this.#stopping) return;
    this.#stopping = true;
    void this.#leave().then(() => this.#ended());
  }

  async #cycles(): Promise<void> {
    const { clock } = this.#options;
    while (!this.#stopping) {
      const began = clock.now();
      const said = await this.#cycle();
      this.#options.world.witness.note(this.#options.machine.name, `Patroni: ${said}`);
      const { loopWaitMs } = this.#keys.timing;
      const waker = new AbortController();
      this.#wake = () => waker.abort();
      await clock.wait(Math.max(1, loopWaitMs - (clock.now() - began)), waker.signal);
    }
  }

  async #cycle(): Promise<string> {
    try {
      const view = await this.#load();
      const said = await this.#act(view);
      if (!this.#stopping) await this.#touch(view);
      return said;
    } catch (error) {
      if (!(error instanceof StoreUnavailable)) throw error;
      return await this.#withoutStore();
    }
  }

  async #load(): Promise<View> {
    const view = await this.#keys.load();
    this.#view = view;
    if (view.leader !== null) this.#locked = view;
    for (const { name } of view.members) this.#kept.add(slotName(name));
    return view;
  }

  async #withoutStore(): Promise<string> {
    const { server } = this.#options.machine;
    if (this.paused || !server.serves || this.#job !== null) return 'the store is away';
    this.#begin('demote', async () => {
      await this.#hands.stop('fast');
      await this.#hands.start('standby', null);
    });
    return 'steps down: the store is away';
  }

  async #act(view: View): Promise<string> {
    const { machine } = this.#options;
    const { server, disk } = machine;
    const owner = view.leader?.name === machine.name;
    if (this.#job !== null) return await this.#during(view, owner);
    if (this.#recovering) {
      this.#recovering = false;
      if (!server.alive) {
        if (owner) await this.#keys.release();
        return 'PostgreSQL did not start';
      }
    }
    if (disk.kind === 'empty' || disk.broken !== null) return this.#copy(view, owner);
    if (!server.alive) return await this.#recover(view, owner);
    const said =
      view.leader === null
        ? await this.#race(view)
        : owner
          ? await this.#lead(view)
          : await this.#follow(view);
    this.#hands.slots(view, this.paused);
    return said;
  }

  async #during(view: View, owner: boolean): Promise<string> {
    const { server } = this.#options.machine;
    if (owner && (await this.#keys.update(view))) return `leads during ${this.#job}`;
    if (server.serves && this.#job !== 'demote' && !this.paused)
      await this.#hands.stop('immediate');
    return `${this.#job} in progress`;
  }

  #copy(view: View, owner: boolean): string {
    const { machine } = this.#options;
    if (owner) void this.#keys.release();
    const leader = view.leader?.name;
    if (leader === undefined || owner || machine.server.alive) return 'waits for a leader';
    this.#begin('clone', async () => {
      if (await this.#hands.clone(leader)) await this.#hands.start('standby', leader);
    });
    return `copies ${leader}`;
  }

  async #recover(view: View, owner: boolean): Promise<string> {
    const { disk } = this.#options.machine;
    if (this.paused) {
      if (owner) await this.#keys.release();
      return 'PostgreSQL is down in a pause';
    }
    this.#recovering = true;
    const { state } = disk.control;
    const crashed = ['in production', 'shutting down', 'in crash recovery'].includes(state);
    if (owner && (await this.#keys.update(view)) && this.#wasPrimary && !disk.standbySignal) {
      this.#begin('start', () => this.#hands.start('primary', null));
      return 'starts its primary again';
    }
    const leader = owner ? null : (view.leader?.name ?? null);
    this.#begin('start', async () => {
      if (crashed && !disk.standbySignal) await this.#hands.recoverAlone();
      await this.#rejoin(leader);
    });
    return 'starts as a standby';
  }

  /** Follows the leader, after a rewind or clone if necessary. A running server is changed only as needed. */
  async #rejoin(leader: string | null): Promise<void> {
    const { disk, server } = this.#options.machine;
    const done = this.#view?.members.find(({ name }) => name === leader)?.checkpointDone === true;
    const needed = leader === null ? null : await this.#hands.needsRewind(leader);
    if (needed === true && leader !== null) {
      if (!done) return;
      await this.#hands.stop('fast');
      const rewound = await this.#hands.rewind(leader);
      if (!rewound && disk.broken === null && !this.#mayRemove) return;
      if (!rewound) await this.#hands.clone(leader);
    }
    this.#wasPrimary = false;
    if (!server.alive && disk.broken === null) await this.#hands.start('standby', leader);
  }

  async #race(view: View): Promise<string> {
    const { machine } = this.#options;
    const { server } = machine;
    if (server.state === 'starting') return 'PostgreSQL starts';
    const able = await healthiest({
      machine,
      view,
      before: this.#locked,
      ask: (members) => this.#ask(members),
    });
    if (able && (await this.#keys.acquire())) {
      if (view.failover !== null) await this.#keys.put('failover', {});
      return `has won the key: ${await this.#lead(await this.#load())}`;
    }
    if (server.serves && !this.paused) {
      this.#demote();
      return 'steps down: another member is ahead';
    }
    return 'has not won the key';
  }

  async #lead(view: View): Promise<string> {
    const { machine, clock } = this.#options;
    const { server } = machine;
    if (this.paused && !server.serves) {
      await this.#keys.release();
      return 'gives the key back: PostgreSQL is no primary';
    }
    if (!(await this.#keys.update(view))) {
      if (server.serves && !this.paused) this.#demote();
      return 'steps down: the key is not its own any more';
    }
    await this.#keys.put('status', statusOf(machine, view, [...this.#kept]));
    if (view.failover !== null && (await this.#handOver(view, view.failover))) return 'hands over';
    if (server.serves) {
      this.#wasPrimary = true;
      if (!this.#checkpointDone) {
        this.#begin('checkpoint', async () => {
          await this.#hands.checkpoint();
          this.#checkpointDone = true;
        });
      }
      const rows = historyRows(machine, view.timeline, clock.wall().toISOString());
      if (rows !== null) await this.#keys.put('history', rows);
      return 'leads';
    }
    this.#begin('promote', async () => {
      this.#checkpointDone = false;
      this.#wasPrimary = await this.#hands.promote();
    });
    return 'is promoted';
  }

  async #handOver(view: View, request: FailoverRequest): Promise<boolean> {
    const { machine, clock } = this.#options;
    const ask = (members: readonly MemberRecord[]): ReturnType<Peers['ask']> => this.#ask(members);
    const { loopWaitMs } = this.#keys.timing;
    const answer = await answerTo(request, { machine, clock, view, loopWaitMs, ask });
    if (answer === 'void') await this.#keys.put('failover', {});
    if (answer === 'steps down') this.#begin('demote', () => this.#stepDown());
    return answer === 'steps down';
  }

  /** A graceful demotion: checkpoint, fast shutdown, and release of the key once a standby has all WAL. */
  async #stepDown(): Promise<void> {
    const { clock, machine } = this.#options;
    await this.#hands.checkpoint();
    const released = await this.#stopAndRelease();
    if (!released) await this.#keys.release();
    await clock.wait(RELEASED_MS);
    const view = await this.#keys.load().catch(() => null);
    const leader = view?.leader?.name ?? null;
    if (!this.#stopping) await this.#rejoin(leader === machine.name ? null : leader);
  }

  async #stopAndRelease(): Promise<boolean> {
    const { clock, machine } = this.#options;
    let released = false;
    await this.#hands.stop('fast', async () => {
      await clock.wait(SHUT_DOWN_MS);
      const { checkpointLsn: optime } = machine.disk.control;
      const answers = await this.#ask(this.#view?.members ?? []);
      const caught = answers.some(({ answer }) => answer.known && answer.value.position >= optime);
      await this.#keys.put('status', { ...this.#status(), optime });
      if (!caught) return;
      await this.#keys.release();
      released = true;
    });
    return released;
  }

  #status(): object {
    return { slots: this.#view?.slots ?? {}, retain_slots: this.#view?.retainSlots ?? [] };
  }

  /** The lock is lost, or never was there: at once, and what comes next follows whoever leads. */
  #demote(): void {
    this.#begin('demote', async () => {
      await this.#hands.stop('immediate');
      this.#wasPrimary = false;
    });
  }

  async #follow(view: View): Promise<string> {
    const { machine } = this.#options;
    const { server } = machine;
    const leader = view.leader?.name ?? null;
    if (server.serves) {
      if (this.paused) return 'a primary without the key, in a pause';
      this.#demote();
      return `steps down: ${leader} leads`;
    }
    const known = view.members.some(({ name, connUrl }) => name === leader && connUrl !== null);
    if (leader === null || !known) return 'nobody can be followed yet';
    this.#hands.follow(leader);
    if (!server.replication.streaming && !this.paused)
      this.#begin('rewind check', () => this.#rejoin(leader));
    return `follows ${leader}`;
  }

  /** One at a time; the next cycle comes when it is done. */
  #begin(what: string, work: () => Promise<void>): void {
    if (this.#job !== null || this.#stopping) return;
    this.#job = what;
    void work().finally(() => {
      this.#job = null;
      // A check that has found nothing to do would begin the next one.
      if (what !== 'rewind check' || !this.#options.machine.server.alive) this.#wake();
    });
  }

  async #ask(members: readonly MemberRecord[]): ReturnType<Peers['ask']> {
    const { machine, peers } = this.#options;
    const others: readonly MemberAddress[] = members.filter(({ name }) => name !== machine.name);
    return await peers.ask(others, PEERS_MS);
  }

  async #leave(): Promise<void> {
    const { clock, machine } = this.#options;
    while (this.#job !== null) await clock.wait(100);
    if (this.paused) return;
    const owner = this.#view?.leader?.name === machine.name;
    if (owner && machine.server.serves) {
      const released = await this.#stopAndRelease();
      if (!released) await this.#keys.release();
    } else await this.#hands.stop('fast');
    await this.#touch(this.#view);
  }

  async #touch(view: View | null): Promise<void> {
    const { name } = this.#options.machine;
    const known = view?.members.some((member) => member.name === name) === true;
    await this.#keys.touch(memberRecord(this.#known), known);
  }

  get #known(): Known {
    const { machine } = this.#options;
    return { machine, paused: this.paused, checkpointDone: this.#checkpointDone };
  }

  answer(): string {
    return body(this.#known);
  }
}
