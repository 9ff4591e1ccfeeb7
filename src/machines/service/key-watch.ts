/** Watches the cluster's keys on every etcd voter, so that it also shows when a voter stops, starts or falls behind. */
import { isObject } from '../../base/objects.ts';
import { parseJson } from '../../core/model/input-limits.ts';
import { isImmediateSwitchover } from '../../core/model/schedule.ts';
import type { Keys } from '../../store/codec/keys.ts';
import type { EtcdAdmin } from '../../store/etcd/admin.ts';
import type { Change } from '../../store/keyvalue.ts';

interface Watch {
  created: boolean;
  /** The revision of its last event since `takeDoubt`, or 0. */
  revision: number;
}

export class KeyWatch {
  readonly #keys: Keys;
  readonly #onChange: () => void;
  readonly #watches = new Map<string, Watch>();
  /** The fields of each member key that a duty depends on. */
  readonly #members = new Map<string, string>();
  #urls: readonly string[] = [];
  #interrupted = false;
  /** A switchover is requested for now. The new leader withdraws the request after its first commits. */
  isSwitchingOver = false;

  /** @param onChange a key has changed, or a change may have been missed */
  constructor(keys: Keys, onChange: () => void) {
    this.#keys = keys;
    this.#onChange = onChange;
  }

  /** Every watch is open, so each of these etcd members has a leader. */
  get isComplete(): boolean {
    return this.#urls.length > 0 && this.#urls.every((url) => this.#watches.get(url)?.created);
  }

  /** Opens the watches that are missing, without waiting for them. */
  follow(etcd: Pick<EtcdAdmin, 'watch'>, urls: readonly string[]): void {
    this.#urls = urls;
    for (const url of urls) if (!this.#watches.has(url)) void this.#watch(etcd, url);
  }

  /** Whether a watch has been closed since the previous call, or the members have reported different revisions. */
  takeDoubt(): boolean {
    const revisions = new Set(this.#urls.map((url) => this.#watches.get(url)?.revision));
    const doubt = this.#interrupted || !this.isComplete || revisions.size > 1;
    this.#interrupted = false;
    for (const watch of this.#watches.values()) watch.revision = 0;
    return doubt;
  }

  /** Never rejects. Without the watch, the service polls and reports why etcd fails. */
  async #watch(etcd: Pick<EtcdAdmin, 'watch'>, url: string): Promise<void> {
    const watch: Watch = { created: false, revision: 0 };
    this.#watches.set(url, watch);
    await etcd
      .watch(url, this.#keys.prefix, {
        onCreated: () => {
          watch.created = true;
          this.#onGap();
        },
        onChange: (changes) => {
          for (const change of changes) {
            watch.revision = change.modRevision;
            if (change.key === this.#keys.failover) this.isSwitchingOver = isSwitchover(change);
            if (this.#matters(change)) this.#onChange();
          }
        },
      })
      .catch(() => undefined);
    this.#watches.delete(url);
    if (watch.created) this.#onGap();
  }

  #onGap(): void {
    this.#interrupted = true;
    this.isSwitchingOver = false;
    this.#members.clear();
    this.#onChange();
  }

  /** WAL positions change in every HA cycle, and the backup key with every archived segment. No duty reads them. */
  #matters({ key, value }: Change): boolean {
    const { members, status, backup } = this.#keys;
    if (!key.startsWith(members)) return key !== status && !key.startsWith(backup);
    const before = this.#members.get(key);
    const member = parseJson(value ?? '');
    if (!isObject(member)) {
      this.#members.delete(key);
      return true;
    }
    this.#members.set(key, JSON.stringify([member.state, member.role, member.timeline]));
    return this.#members.get(key) !== before;
  }
}

function isSwitchover({ value }: Change): boolean {
  const request = parseJson(value ?? '');
  return (
    isObject(request) &&
    isImmediateSwitchover({ leader: request.leader, scheduledAt: request.scheduled_at })
  );
}
