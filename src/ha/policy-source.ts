/** The daemon's access to its configuration. */
import type { ClusterView } from '../core/model/model.ts';
import type { Settings } from '../core/model/settings.ts';
import type { ServerSettings } from '../postgres/postgres.ts';

/** The effective configuration, merged from all sources. */
export interface PolicySource {
  readonly settings: Settings;
  readonly server: ServerSettings;
  /** The values for `/config`: `initialConfig` for a new cluster, `lastConfig` to restore a deleted key. */
  readonly initialConfig: Readonly<Record<string, unknown>>;
  readonly lastConfig: Readonly<Record<string, unknown>>;
  /** Null: this member has never seen a `/config`. */
  readonly seenConfig?: Readonly<Record<string, unknown>> | null;
  /** Takes `/config` from this view. Returns true if the effective configuration has changed. */
  see(cluster: ClusterView): boolean;
  /** Saves what the next run must know even without etcd. Null: nothing is new. */
  persist?(): Promise<void> | null;
}
