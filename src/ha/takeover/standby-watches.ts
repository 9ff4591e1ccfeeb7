/**
 * The leader's probes of its standbys. An idle primary sends no WAL, so a standby that has lost power stays in
 * pg_stat_replication, and its missing vote would prevent a takeover.
 */
import type { Clock } from '../../base/clock.ts';
import { slotName } from '../../core/model/names.ts';
import type { UnreachableTimes } from '../../core/model/takeover.ts';
import type { ProbeTarget } from '../../peers/leader-probe.ts';
import type { Peers } from '../../peers/peers.ts';
import { LeaderWatch } from './leader-watch.ts';

export interface StandbyWatchesOptions {
  readonly clock: Clock;
  readonly peers: Pick<Peers, 'probe'>;
  readonly onChange: (why: string) => void;
}

export interface WatchedStandby {
  readonly name: string;
  readonly target: ProbeTarget;
  readonly afterMs: number;
  readonly hangMs: number;
}

export class StandbyWatches {
  readonly #options: StandbyWatchesOptions;
  /** By the JSON of a {@link WatchedStandby}, so that any change of it starts a new watch. */
  readonly #watches = new Map<string, { readonly name: string; readonly watch: LeaderWatch }>();

  constructor(options: StandbyWatchesOptions) {
    this.#options = options;
  }

  /** By member name; undefined: every standby answers. */
  get unreachable(): Readonly<Record<string, UnreachableTimes>> | undefined {
    const found = [...this.#watches.values()].flatMap(({ name, watch: { unreachable } }) =>
      unreachable === null ? [] : [[name, unreachable] as const],
    );
    return found.length === 0 ? undefined : Object.fromEntries(found);
  }

  /** @param standby its slot name */
  probedBy(standby: string): void {
    for (const { name, watch } of this.#watches.values())
      if (slotName(name) === standby) watch.heard();
  }

  /** Watches exactly these standbys from now on. */
  set(standbys: readonly WatchedStandby[]): void {
    const wanted = new Map(standbys.map((standby) => [JSON.stringify(standby), standby]));
    for (const [key, { watch }] of this.#watches) {
      if (wanted.delete(key)) continue;
      watch.stop();
      this.#watches.delete(key);
    }
    for (const [key, standby] of wanted)
      this.#watches.set(key, { name: standby.name, watch: this.#watch(standby) });
  }

  #watch({ name, target, afterMs, hangMs }: WatchedStandby): LeaderWatch {
    const { clock, peers, onChange } = this.#options;
    return new LeaderWatch({
      clock,
      afterMs,
      hangMs,
      leaderRevision: 0,
      connect: (onClosed) => peers.probe(target, onClosed),
      // The HA cycle makes both checks: it reads etcd, and it sees the standby's replies to its walsender.
      readEtcd: () => Promise.resolve(),
      streamedLsn: () => Promise.resolve(null),
      onChange: () => onChange(`the reachability of ${name} has changed`),
    });
  }
}
