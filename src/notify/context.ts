/** What the notifications need of the daemon. */
import type { Clock } from '../base/clock.ts';
import type { DiscardedCommits } from '../base/discarded-commits.ts';
import type { Log } from '../base/log/log.ts';
import type { NotifySettings } from '../config/notifications.ts';
import type { FailoverRecord } from '../protocol/failover-record.ts';
import type { PeerAnswer } from './peers.ts';
import type { Transport } from './transport.ts';

export interface Context {
  readonly cluster: string;
  readonly name: string;
  readonly clock: Clock;
  readonly log: Log;
  readonly transport: Pick<Transport, 'send'>;
  /** `save` may skip a text while it writes another. */
  readonly file: { load(): Promise<string | null>; save(text: string): Promise<void> | null };
  settings(): NotifySettings;
  failovers(): readonly FailoverRecord[];
  /** This member's own. */
  discarded(): readonly DiscardedCommits[];
  /** As last read from etcd. */
  members(): readonly { readonly name: string; readonly apiUrl: string | null }[];
  isPrimary(): boolean;
  askPeer(apiUrl: string): Promise<PeerAnswer>;
}
