/** The settings of a simulated daemon, with the copy of `/config` on its disk that the next life begins with. */
import type { Config } from '../../src/config/index.ts';
import type { ClusterView } from '../../src/core/model/model.ts';
import { Policy } from '../../src/daemon/policy.ts';
import type { Disk } from './postgres/disk.ts';

export class SimPolicy extends Policy {
  readonly #disk: Disk;

  constructor(config: Config, disk: Disk, say: (level: string, text: string) => void) {
    super(config, say);
    this.#disk = disk;
    if (disk.config !== null) super.see(viewOf(disk.config));
  }

  /** No real file is written; the simulated disk has `/config`. */
  override persist(): null {
    return null;
  }

  override see(cluster: ClusterView): boolean {
    if (cluster.config.kind === 'valid' && this.#disk.kind === 'cluster')
      this.#disk.config = cluster.config.values;
    return super.see(cluster);
  }
}

/** Enough of a view for the policy to take `/config` from. */
function viewOf(values: Readonly<Record<string, unknown>>): ClusterView {
  return {
    revision: 0,
    initialize: { kind: 'absent' },
    leader: null,
    members: [],
    config: { kind: 'valid', values, modRevision: 1 },
    status: { optime: null, slots: {}, retainSlots: [] },
    history: null,
    failover: null,
    sync: null,
    failsafe: null,
    timelines: null,
    elected: null,
    handover: null,
    floor: null,
    unconfirmed: null,
    problems: [],
  };
}
