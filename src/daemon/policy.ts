/**
 * Computes the effective configuration from the local file, `/config` and the cluster's members, and
 * recomputes it when one of them changes.
 */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import { writeIfChanged } from '../base/files.ts';
import type { Log } from '../base/log/log.ts';
import { isObject, type Tree } from '../base/objects.ts';
import { WarnOnce } from '../base/warn-once.ts';
import { accessFaults } from '../config/access.ts';
import { keepBackupSection, withClusterBackup } from '../config/cluster-backup.ts';
import { CACHE_FILE } from '../config/dynamic.ts';
import {
  type Config,
  type Effective,
  effectiveSettings,
  initialDynamicConfiguration,
  keepUsable,
} from '../config/index.ts';
import { parseJson } from '../core/model/input-limits.ts';
import type { ClusterView } from '../core/model/model.ts';
import { asksForStandbyCluster, type Settings } from '../core/model/settings.ts';
import type { PolicySource } from '../ha/policy-source.ts';
import type { ServerSettings } from '../postgres/postgres.ts';
import {
  admittedNetworks,
  nextRestriction,
  parseRestriction,
  type Restriction,
} from './client-networks.ts';
import {
  maintenanceOf,
  NO_MAINTENANCE,
  underMaintenance,
  withCloneHold,
} from './maintenance-settings.ts';
import { StateFile } from './state-file.ts';

export class Policy implements PolicySource {
  readonly #log: Log;
  /**
   * Exists while this member belongs to a standby cluster, and holds the last `/config`. The copy in the data
   * directory cannot be trusted there: a clone or rewind replaces it with the remote cluster's.
   */
  readonly #standby: StateFile;
  /** Exists while this member is drained, so that it takes no reads after a reboot without etcd. */
  readonly #drained: StateFile;
  readonly #restricted: StateFile;
  /** Without it, a standby that starts during an outage of etcd would stop protecting its copies by feedback. */
  readonly #consumerFile: StateFile;
  #consumerSlots: readonly string[] = [];
  #restriction: Restriction | null = null;
  #maintenance = NO_MAINTENANCE;
  #stopHold: string | undefined;
  #cloneHold: { readonly wanted: string | null; readonly needsWal?: boolean; applied: boolean } = {
    wanted: null,
    applied: true,
  };
  #config: Config;
  #dynamic: Tree | null = null;
  /** `/config` with earlier values in place of unusable parameters. It is what the cache file keeps over a restart. */
  #usable: Tree | null = null;
  #allMembersRunTenure = true;
  #mayReturnToPatroni = false;
  #hasCascade = false;
  #saved = '';
  #saving: Promise<void> | null = null;
  readonly #warnings = new WarnOnce((text) => this.#log('warning', text));
  #settings: Settings;
  #server: ServerSettings;
  #scripts: Effective['scripts'];
  #announced: Promise<void> | null = null;
  /** Called when `/config` has changed. The HA cycle waits briefly for the promise that it may return. */
  onDynamicChange: () => Promise<void> | null = () => null;
  /** Called when settings have been applied during a drill. */
  onDrill: () => void = () => undefined;

  constructor(config: Config, log: Log) {
    this.#config = config;
    this.#log = log;
    const stateFile = (name: string): StateFile =>
      new StateFile(join(config.tenure.state_dir, name), (text) => log('warning', text));
    this.#standby = stateFile('standby-cluster.json');
    this.#drained = stateFile('drained');
    this.#restricted = stateFile('client-networks.json');
    this.#consumerFile = stateFile('consumer-slots');
    const effective = effectiveSettings(config, null, { allMembersRunTenure: true });
    this.#settings = effective.settings;
    this.#server = effective.server;
    this.#scripts = effective.scripts;
  }

  /** The local configuration, with the `tenure.backup` that is in force. */
  get config(): Config {
    return withClusterBackup(this.#config, this.#usable);
  }

  get settings(): Settings {
    return this.#settings;
  }

  get allMembersRunTenure(): boolean {
    return this.#allMembersRunTenure;
  }

  get server(): ServerSettings {
    return this.#server;
  }

  /** The callbacks and other scripts that the operator has configured. */
  get scripts(): Effective['scripts'] {
    return this.#scripts;
  }

  /** The `/config` of a new cluster, from the bootstrap section. */
  get initialConfig(): Tree {
    return initialDynamicConfiguration(this.#config);
  }

  /** The last known `/config`, or null if it was never read. */
  get seenConfig(): Tree | null {
    return this.#dynamic;
  }

  /**
   * The value to write if etcd has lost `/config`: the last known one, as in Patroni. The bootstrap section
   * may be years old, and could end a pause or synchronous mode.
   */
  get lastConfig(): Tree {
    return this.#dynamic ?? this.initialConfig;
  }

  /** Loads the `/config` cached by the previous run. It overrides the bootstrap section until etcd answers. */
  async loadCache(): Promise<void> {
    // An unreadable state_dir is reported below.
    this.#restriction = parseRestriction(await this.#restricted.load().catch(() => null));
    this.#consumerSlots = (await this.#consumerFile.load().catch(() => null))?.match(/\w+/g) ?? [];
    if (this.#restriction !== null || this.#consumerSlots.length > 0) this.#apply();
    if ((await this.#drained.load().catch(() => null)) !== null) {
      this.#maintenance = { ...NO_MAINTENANCE, drained: [this.#config.name] };
      this.#apply();
    }
    try {
      const standby = await this.#standby.load();
      // The bootstrap was interrupted before there was a /config.
      if (standby === 'null') return;
      const cached: unknown = parseJson(
        standby ?? (await readFile(join(this.#config.postgresql.data_dir, CACHE_FILE), 'utf8')),
      );
      if (typeof cached === 'object' && cached !== null && !Array.isArray(cached)) {
        this.#dynamic = cached as Tree;
        this.#apply();
      } else throw new TypeError('the file is not a JSON object');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
      const why = messageOf(error);
      this.#log(
        'warning',
        `ignoring ${CACHE_FILE}; the dynamic configuration is unknown until etcd answers: ${why}`,
      );
    }
  }

  persist(): Promise<void> | null {
    const writes = [
      this.#standby.save(this.#settings.standbyCluster ? JSON.stringify(this.#usable) : null),
      this.#drained.save(this.#maintenance.drained.includes(this.#config.name) ? '' : null),
      this.#restricted.save(this.#restriction && JSON.stringify(this.#restriction)),
      this.#consumerFile.save(this.#consumerSlots.join('\n') || null),
      this.#announced,
    ].filter((write) => write !== null);
    this.#announced = null;
    return writes.length === 0 ? null : Promise.all(writes).then(() => undefined);
  }

  /** Returns the configuration that this `/config` would produce, without applying it. */
  effectiveWith(dynamic: Tree | null): Effective {
    return effectiveSettings(this.#config, dynamic, {
      allMembersRunTenure: this.#allMembersRunTenure,
      mayReturnToPatroni: this.#mayReturnToPatroni,
      hasCascade: this.#hasCascade,
      consumerSlots: this.#consumerSlots,
    });
  }

  /** Applies a reloaded local configuration (SIGHUP). */
  reload(config: Config): void {
    this.#config = config;
    this.#apply();
  }

  /** Takes effect with the next read of etcd. Null allows a clone again. */
  holdClone(why: string | null, needsWal = false): void {
    if (why !== this.#cloneHold.wanted) this.#cloneHold = { wanted: why, needsWal, applied: false };
  }

  /** Takes effect at once, because the next decision must not start PostgreSQL. Null allows that again. */
  holdStopped(why: string | null): void {
    const stopHold = why ?? undefined;
    if (stopHold !== this.#settings.stopHold) this.#settings = { ...this.#settings, stopHold };
    this.#stopHold = stopHold;
  }

  /** Applies a new read of etcd. Returns whether the effective configuration has changed. */
  see(cluster: ClusterView): boolean {
    // A member key without a lease was written by hand, and does not indicate a Patroni member.
    const tenure = cluster.members.every(
      (member) =>
        member.tenure !== null || member.leaseId === null || member.name === this.#config.name,
    );
    const dynamic = cluster.config.kind === 'valid' ? cluster.config.values : this.#dynamic;
    const maintenance = maintenanceOf(cluster, this.#config.name);
    const restriction = nextRestriction(this.#restriction, cluster);
    const { optime, logical } = cluster.status;
    // Without a position, the key is not a primary's list of its slots.
    const consumerSlots = logical?.consumerSlots ?? (optime ? [] : this.#consumerSlots);
    const mayReturnToPatroni = cluster.mayReturnToPatroni === true;
    const same =
      mayReturnToPatroni === this.#mayReturnToPatroni &&
      consumerSlots.join() === this.#consumerSlots.join() &&
      JSON.stringify(restriction) === JSON.stringify(this.#restriction) &&
      this.#cloneHold.applied &&
      (dynamic === this.#dynamic || JSON.stringify(dynamic) === JSON.stringify(this.#dynamic)) &&
      JSON.stringify(maintenance) === JSON.stringify(this.#maintenance);
    const cascade = cluster.members.some(({ tags }) => tags.replicatefrom === this.#config.name);
    if (tenure === this.#allMembersRunTenure && cascade === this.#hasCascade && same) return false;
    this.#mayReturnToPatroni = mayReturnToPatroni;
    this.#hasCascade = cascade;
    this.#consumerSlots = consumerSlots;
    this.#restriction = restriction;
    if (restriction === null)
      for (const fault of accessFaults({}, dynamic ?? {}, cluster))
        this.#warnings.warn(`/config ${fault}`);
    this.#maintenance = maintenance;
    this.#cloneHold.applied = true;
    this.#allMembersRunTenure = tenure;
    this.#dynamic = dynamic;
    return this.#apply();
  }

  /**
   * Updates the cached `/config` in the data directory, and ignores failures. Only one write runs at a
   * time, because each could block a thread forever on a hung disk.
   * @param incarnation identifies the data directory; one restored from a backup holds an outdated copy
   */
  saveCache(incarnation: string | null = null): Promise<void> {
    this.#saving ??= this.#save(incarnation).finally(() => {
      this.#saving = null;
    });
    return this.#saving;
  }

  async #save(incarnation: string | null): Promise<void> {
    const text = this.#usable === null ? '' : JSON.stringify(this.#usable);
    const state = `${incarnation} ${text}`;
    if (text === '' || state === this.#saved) return;
    const path = join(this.#config.postgresql.data_dir, CACHE_FILE);
    try {
      // Durable, because the bootstrap section would replace a lost copy, with its outdated pg_hba.
      await writeIfChanged(path, text, 0o600);
      this.#saved = state;
    } catch {
      // The data directory is missing or the disk is full. etcd still has the original.
    }
  }

  #apply(): boolean {
    const before = JSON.stringify([this.#settings, this.#server]);
    const kept: string[] = [];
    const former = this.#usable;
    this.#usable =
      this.#dynamic &&
      [keepStandbySection, keepBackupSection, keepUsable].reduce(
        (next, keep) => keep(former, next, kept),
        this.#dynamic,
      );
    if (JSON.stringify(former) !== JSON.stringify(this.#usable))
      this.#announced = this.onDynamicChange();
    const effective = this.effectiveWith(this.#usable);
    for (const warning of [...kept, ...effective.warnings]) this.#warnings.warn(warning);
    const settings = underMaintenance(effective.settings, this.#config.name, this.#maintenance);
    this.#settings = withCloneHold(settings, this.#cloneHold.wanted, this.#cloneHold.needsWal);
    if (this.#stopHold !== undefined)
      this.#settings = { ...this.#settings, stopHold: this.#stopHold };
    const { hosts } = this.#config.postgresql.listen;
    this.#server = this.#restriction
      ? { ...effective.server, admittedNetworks: admittedNetworks(this.#restriction, hosts) }
      : effective.server;
    this.#scripts = effective.scripts;
    if (this.#server.drill === 'open') this.onDrill();
    return JSON.stringify([this.#settings, this.#server]) !== before;
  }
}

/** A section that was mistyped directly in etcd must not promote the cluster. */
function keepStandbySection(before: Tree | null, after: Tree, warnings: string[]): Tree {
  const { standby_cluster: section } = after;
  if (!section || isObject(section) || !asksForStandbyCluster(before?.standby_cluster))
    return after;
  warnings.push('/config standby_cluster is not a map; the previous section stays in force');
  return { ...after, standby_cluster: before?.standby_cluster };
}
