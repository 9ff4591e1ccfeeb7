/**
 * Commits whose wait for a standby was cancelled (promise P2): the leader's daemon counts and publishes them, never
 * more than there are, and the next leader does not say that they were kept when it lacks one.
 */
import { parseLsn } from '../../../src/core/model/lsn.ts';
import type { SimNode } from '../node.ts';
import type { WalRecord } from '../postgres/wal.ts';
import type { Machine } from '../world.ts';
import type { Watched } from './watched.ts';

/** From look to look at what is published, ms, and how many looks in a row may find nothing. */
const LOOK_MS = 1000;
const LOOKS = 3;
/** Nothing has disturbed it for so long, ms. */
const STEADY_MS = 4000;

export class CancelledWaits {
  readonly #options: Watched;
  readonly #records: { readonly by: string; readonly record: WalRecord }[] = [];

  /** Counted commits whose confirmation was not observed. The leader's next run publishes them again. */
  #unseen = 0;
  /** Faults of other kinds that last, and when one last began or ended. */
  #lasting = 0;
  #disturbedAt = Number.NEGATIVE_INFINITY;

  constructor(options: Watched) {
    this.#options = options;
    options.truth.onUnconfirmed = () => this.#published();
  }

  disturb(by: 1 | -1): void {
    this.#lasting += by;
    this.#disturbedAt = this.#options.world.scheduler.now;
  }

  cancelled({ name }: Machine, record: WalRecord): void {
    const node = this.#options.nodes.find((one) => one.name === name);
    this.#records.push({ by: name, record });
    this.#options.world.witness.note(name, `the wait of write ${record.write} is cancelled`);
    if (node !== undefined) this.#expect(node, record);
  }

  /** What the next leader says about them. */
  said({ name, disk }: Machine, text: string): void {
    if (this.#records.length === 0 || !text.includes('; they were kept')) return;
    const [, former, lsn = '0/0', timeline] =
      /visible on (\S+) up to (\S+) on timeline (\d+) /.exec(text) ?? [];
    const lost = this.#records.find(
      ({ by, record }) =>
        by === former &&
        record.timeline === Number(timeline) &&
        record.end <= parseLsn(lsn) &&
        !disk.wal.holds(record),
    );
    if (lost !== undefined)
      this.#options.violate(
        'wrong fate',
        `${name} says that commits of ${former} were kept, and lacks write ${lost.record.write}`,
      );
  }

  #published(): void {
    const { truth, violate } = this.#options;
    const { leader, timeline, count = 0 } = truth.unconfirmed;
    const known = this.#records.filter(
      ({ by, record }) => by === leader && record.timeline === timeline,
    );
    const more = count - known.length;
    if (this.#visited(leader)) this.#unseen = Math.max(this.#unseen, more);
    else if (more > this.#unseen)
      violate('miscounted', `${leader} counts ${count} cancelled commits of ${known.length}`);
  }

  /**
   * A standby that came, confirmed and went between two looks was seen by nobody. What is counted then may be
   * published when the store is back, a lease later, or in a pause still later.
   */
  #visited(leader: string | undefined): boolean {
    const { world, nodes, truth } = this.#options;
    const server = nodes.find(({ name }) => name === leader)?.server;
    const leased = world.scheduler.now - 1000 * Number(truth.config.ttl ?? 30);
    const since = Math.min(leased, truth.statusAt) - LOOK_MS;
    if (server === undefined) return false;
    return nodes.some((node) => (node.server.replication.lostAt.get(server) ?? 0) > since);
  }

  #expect(node: SimNode, record: WalRecord): void {
    const { world, truth, violate } = this.#options;
    const { server, name } = node;
    const { generation } = server;
    const { names } = server.commits;
    let left = LOOKS;
    const look = (): void => {
      // Under other names nothing can be told about a wait that has just ended.
      if (left === LOOKS && server.commits.names !== names) return;
      if (server.generation !== generation || !this.#steady(node)) return;
      const { leader, lsn = 0 } = truth.unconfirmed;
      if ((leader === name && lsn >= record.end) || this.#confirmed(node, record)) return;
      left -= 1;
      if (left > 0) world.scheduler.after(LOOK_MS, look);
      else
        violate('uncounted', `${name} does not publish that write ${record.write} was cancelled`);
    };
    world.scheduler.after(LOOK_MS, look);
  }

  #confirmed(node: SimNode, record: WalRecord): boolean {
    return this.#options.nodes.some((other) => other !== node && other.disk.wal.holds(record));
  }

  /** Looks that take long see less: at the store, and at the others when a switchover is asked for. */
  #steady({ name, daemon, up, frozen, server }: SimNode): boolean {
    const { world, truth } = this.#options;
    // Each HA cycle waits for a server that no longer accepts connections.
    if (
      !up ||
      frozen ||
      server.deaf ||
      daemon === null ||
      !daemon.process.runs ||
      truth.leader !== name
    )
      return false;
    const { startedAt, resumedAt } = daemon.process;
    const disturbedAt = Math.max(startedAt, resumedAt, truth.since, this.#disturbedAt);
    // A request to etcd that was lost just before delays the leader by a whole retry_timeout.
    const steadyMs = STEADY_MS + 1000 * Number(truth.config.retry_timeout ?? 10);
    return this.#lasting === 0 && world.scheduler.now - disturbedAt > steadyMs;
  }
}
