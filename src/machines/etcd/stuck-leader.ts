/**
 * Restarts this machine's etcd member if it leads but cannot commit.
 *
 * etcd sends heartbeats and log entries on separate connections. On a link that drops only large packets, the leader
 * therefore keeps its role, while no write succeeds anywhere in the cluster. The primary could then not replace this
 * machine's standby in `/sync`, and its commits would wait. A transfer of the leadership does not work either, because
 * the successor must first receive the missing entries. A restart makes the other two members elect a leader.
 */
import type { Clock } from '../../base/clock.ts';
import type { EtcdAdmin } from '../../store/etcd/admin.ts';
import type { DutyContext } from '../duty.ts';
import { stampOf } from '../system/file-stamp.ts';
import { killEtcd } from '../system/processes.ts';
import { memberFiles } from './position.ts';

/** A write that fails sooner was refused, as by a full etcd. */
const STUCK_MS = 2000;
/** If the cause is elsewhere, further restarts would only add elections. */
const RESTART_PAUSE_MS = 60_000;
/** With fewer voters, no other member could be elected. */
const LEAST_VOTERS = 3;

/** This machine's etcd member. */
export interface OwnMember {
  /** Changes when the member writes to its WAL. */
  walStamp(): Promise<string>;
  status(): ReturnType<EtcdAdmin['status']>;
  voters(): Promise<number>;
  tryWrite(): Promise<void>;
  restart(why: string): Promise<void>;
}

export function ownMember({ cluster, log }: Pick<DutyContext, 'cluster' | 'log'>): OwnMember {
  const { layout, address } = cluster().machine;
  const url = cluster().etcdUrl(address);
  let wal: readonly string[] = [];
  let listedAt = '';
  return {
    async walStamp() {
      // Only a write to one of these makes another file the newest segment.
      const stamp = stampOf([layout.etcd, ...wal]);
      if (stamp === listedAt) return stamp;
      const found = await memberFiles(layout).catch(() => null);
      [wal, listedAt] = [found?.wal ?? [], found === null ? '' : stamp];
      return stamp;
    },
    status: () => cluster().etcd.status(url),
    voters: async () => (await cluster().etcd.voters(url)).length,
    tryWrite: () => cluster().etcd.tryWrite(url, cluster().prefix),
    async restart(why) {
      log(`restarting etcd: ${why}`);
      await killEtcd(layout.etcd);
    },
  };
}

export class StuckLeaderWatch {
  readonly #clock: Clock;
  readonly #member: OwnMember;
  #stamp = '';
  /** The commit index when the WAL last changed. Null: the member did not lead. */
  #index: number | null = null;
  #restartedAt = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, member: OwnMember) {
    this.#clock = clock;
    this.#member = member;
  }

  /** To be called about once a second. It asks etcd nothing while etcd writes nothing. */
  async check(): Promise<void> {
    const stamp = await this.#member.walStamp();
    if (stamp === this.#stamp) return;
    this.#stamp = stamp;
    const before = this.#index;
    this.#index = await this.#indexAsLeader();
    if (this.#index === null || this.#index !== before) return;
    // The leader has appended entries, and has committed none.
    if (this.#clock.now() - this.#restartedAt < RESTART_PAUSE_MS || !(await this.#isStuck()))
      return;
    this.#restartedAt = this.#clock.now();
    await this.#member.restart(
      'it leads, but its writes do not reach the other members; check whether the network drops large packets',
    );
  }

  async #isStuck(): Promise<boolean> {
    if ((await this.#member.voters().catch(() => 0)) < LEAST_VOTERS) return false;
    const began = this.#clock.now();
    await this.#member.tryWrite().catch(() => undefined);
    return this.#clock.now() - began >= STUCK_MS && (await this.#indexAsLeader()) === this.#index;
  }

  async #indexAsLeader(): Promise<number | null> {
    const status = await this.#member.status().catch(() => null);
    return status !== null && status.id === status.leaderId ? status.index : null;
  }
}
