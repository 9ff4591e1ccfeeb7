/** What the running agent is told of its configuration. */
import type { ClusterView } from '../core/model/model.ts';
import type { Settings } from '../core/model/settings.ts';
import type { ServerSettings } from '../postgres/postgres.ts';

/** The configuration in force, wherever it comes from. */
export interface PolicySource {
  readonly settings: Settings;
  readonly server: ServerSettings;
  /** What becomes `/config` of a new cluster, and what is written where a cluster's is gone. */
  readonly initialConfig: Readonly<Record<string, unknown>>;
  readonly lastConfig: Readonly<Record<string, unknown>>;
  /** True when something in force has changed with this view. */
  see(cluster: ClusterView): boolean;
  /** Saves what the next run must know even without etcd. Null: nothing is new. */
  persist?(): Promise<void> | null;
}
