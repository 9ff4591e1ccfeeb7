/** Measures the lag of replicas against the positions that the primary has reported. Pure. */
import type { Health } from './health.ts';

const MAX_SAMPLES = 3600;
/** The primary counts as out of reach once it has not answered for this long. */
const SILENCE_MILLIS = 5000;

/** Infinity stands for unknown, which exceeds every limit. */
export interface Lag {
  readonly bytes: number;
  readonly millis: number;
}

const UNKNOWN: Lag = { bytes: Infinity, millis: Infinity };

/** The timeline that a standby follows, if its WAL receiver or a daemon tells. */
export function followedTimeline(health: Health, published: number | null): number | null {
  return health.receivedTimeline ?? published;
}

/** Such a standby streams, but from the drill's server. After the drill, it does so until it is rewound. */
function mayHaveDrillData({ drill, timeline }: Health, primary: Health): boolean {
  if (drill === undefined || primary.drill !== undefined) return false;
  return drill === 'open' || timeline > primary.timeline;
}

export class LagMeter {
  /** The first report of each position on the current timeline, oldest first. */
  #samples: Health[] = [];
  /** When the primary's latest report was requested. */
  #heardAt = -Infinity;

  record(primary: Health): void {
    this.#heardAt = primary.sentAt;
    const last = this.#samples.at(-1);
    if (last?.timeline !== primary.timeline || last.systemId !== primary.systemId)
      this.#samples = [primary];
    else if (last.lsn !== primary.lsn) this.#samples.push(primary);
    if (this.#samples.length > MAX_SAMPLES) this.#samples.shift();
  }

  /** Undefined for a server that is not a replica of the last known primary. */
  lagOf(
    health: Health | undefined,
    publishedTimeline: number | null,
    now: number,
  ): Lag | undefined {
    if (!health?.standby) return undefined;
    const samples = this.#samples;
    const primary = samples.findLast(({ sentAt }) => sentAt <= health.answeredAt) ?? samples[0];
    if (primary === undefined) return health.drill === 'open' ? undefined : UNKNOWN;
    if (mayHaveDrillData(health, primary)) return undefined;
    // Positions on different timelines are not comparable. A diverged standby cannot keep streaming.
    const timeline =
      followedTimeline(health, publishedTimeline) ??
      (health.hasWalReceiver ? primary.timeline : health.timeline);
    if (health.systemId !== primary.systemId || timeline !== primary.timeline) return undefined;
    if (health.lsn >= primary.lsn) {
      // Without a stream, the replica lacks whatever the primary has written since the client last heard from it.
      const isCutOff = !health.hasWalReceiver && now - this.#heardAt > SILENCE_MILLIS;
      return { bytes: 0, millis: isCutOff ? Math.ceil(now - this.#heardAt) : 0 };
    }
    const replayed = samples.findLastIndex(({ lsn }) => lsn <= health.lsn);
    const firstMissing = replayed < 0 ? undefined : samples[replayed + 1];
    return {
      bytes: Number(primary.lsn - health.lsn),
      millis: firstMissing ? Math.ceil(now - firstMissing.sentAt) : Infinity,
    };
  }
}
