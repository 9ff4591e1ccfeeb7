/** What survives every crash of a node: the data directory and the agent's state directory. */

import type { Clock } from '../../../src/base/clock.ts';
import type { Damage } from '../../../src/core/model/damage.ts';
import type { ControlState } from '../../../src/core/model/model.ts';
import type { NodeRecord } from '../../../src/core/model/node-record.ts';
import { readSetting } from '../../../src/postgres/conf/conftext.ts';
import { SYNC_SAVE_DELAY_MS } from '../../../src/state/sync.ts';
import type { SavedSync, WrittenSync } from '../../../src/store/reset/restored.ts';
import type { LogicalSlot } from '../slots/slot.ts';
import { type History, Wal } from './wal.ts';

export interface ControlData {
  state: ControlState;
  /** Of the latest checkpoint. */
  timeline: number;
  checkpointLsn: number;
  minRecoveryEndLsn: number;
  minRecoveryEndTimeline: number;
}

export interface Marker {
  readonly kind: 'bootstrap' | 'clone' | 'rewind';
  /** The work is done beside the data directory, which stays as it is until the end. */
  readonly beside: boolean;
  /** Work that never finished in the directory that a copy beside it is to replace. */
  readonly replaces?: Marker['kind'] | null;
}

/** What is left of a marker whose copy came to nothing: the directory is again what it was. */
export function abandoned(marker: Marker | null): Marker | null {
  if (marker?.beside !== true) return marker;
  return marker.replaces ? { kind: marker.replaces, beside: false } : null;
}

export class Disk {
  /** Nothing that is begun on it comes to its end: not even looks, or only what has to reach it. */
  hangs: 'all' | 'writes' | null = null;
  /** When it last stopped hanging. */
  hungUntil = Number.NEGATIVE_INFINITY;
  /** Not even the history of a promotion finds room on it. */
  full = false;
  /** When it was last full, virtual ms. */
  roomSince = Number.NEGATIVE_INFINITY;
  kind: 'empty' | 'cluster' = 'empty';
  systemIdentifier = '';
  /** Only the simulator knows; the agent has the system identifier. */
  ofAnotherCluster = false;
  /** It was moved away, and only its server still has it: called when that ends. */
  unlinked: (() => void) | null = null;
  wal = new Wal();
  histories = new Map<number, History>();
  control: ControlData = freshControl();
  standbySignal = false;
  /** Name of the node that primary_conninfo points at. */
  upstream: string | null = null;
  incarnation: string | null = null;
  /** Where the WAL begins that has not been recycled, bytes. Whatever the simulator needs of older records stays in `wal`. */
  walFrom = 0;
  /** The same at this data directory's creation and at its first slot. A frozen daemon creates no slots. */
  firstWal = 0;
  /** No slot has been made here yet, or since the member may lead. */
  slotless = true;
  /** Where the latest checkpoint began that recycled any: a new slot keeps what came after it. */
  redo = { lsn: 0, at: 0 };
  /** restart_lsn of each replication slot. */
  slots = new Map<string, number>();
  readonly logicalSlots = new Map<string, LogicalSlot>();
  /** postgresql.conf, of what matters here; empty: none was written. */
  conf = '';
  /** The truth about it: in pieces, by what. Only the simulator knows; the agent has its marker. */
  broken: 'clone' | 'rewind' | 'bootstrap' | null = null;
  /** The truth about a damaged page or file, and when it can first be noticed, virtual ms. */
  damage: (Pick<Damage, 'id' | 'places'> & { readonly noticedAt: number }) | null = null;
  /** In the state directory: the damage that the daemon has found, and when. */
  damageRecord: (Damage & { readonly at: number }) | null = null;
  /** pg_control is unreadable. A clean shutdown writes it anew. */
  controlDamaged = false;
  /** In the state directory. */
  marker: Marker | null = null;
  /** The agent's journal, in the state directory. */
  journal: NodeRecord = {
    promotedHere: [],
    promotionAsked: null,
    leaseId: null,
    promise: null,
  };
  /** The previous value on disk. It is overwritten, but members that made the same promise still report it. */
  lostPromise: NodeRecord['promise'] = null;
  /** In the state directory: what was written to `/sync` last from here. */
  sync: WrittenSync | null = null;
  /** The copy of `/config` in the data directory. */
  config: Readonly<Record<string, unknown>> | null = null;

  /** What the configuration file says, and so the next start. */
  get synchronousNames(): string {
    return readSetting(this.conf, 'synchronous_standby_names') ?? '';
  }

  empty(): void {
    this.conf = '';
    this.kind = 'empty';
    this.systemIdentifier = '';
    this.ofAnotherCluster = false;
    this.wal = new Wal();
    this.histories = new Map();
    this.control = freshControl();
    this.standbySignal = false;
    this.upstream = null;
    this.slots = new Map();
    this.logicalSlots.clear();
    this.walFrom = 0;
    this.firstWal = 0;
    this.slotless = true;
    this.redo = { lsn: 0, at: 0 };
    this.broken = null;
    this.damage = null;
    this.controlDamaged = false;
    this.config = null;
  }

  /** A new, empty disk in place of the old one. */
  replace(): void {
    this.empty();
    this.incarnation = null;
    this.marker = null;
    this.damageRecord = null;
    this.sync = null;
    this.lostPromise = this.journal.promise;
    this.journal = { promotedHere: [], promotionAsked: null, leaseId: null, promise: null };
  }
}

/** An fsync of one page, ms. */
const DISK_MS = 5;

/** As the real one, which writes it down a moment later. */
export function keptSync(disk: Disk, clock: Clock): SavedSync {
  let last = disk.sync;
  return {
    get last() {
      return last;
    },
    keep: (written, atOnce = false) => {
      last = written;
      clock.after(atOnce ? DISK_MS : SYNC_SAVE_DELAY_MS, () => {
        if (disk.hangs === null) disk.sync = last;
      });
    },
  };
}

export function freshControl(): ControlData {
  return {
    state: 'shut down',
    timeline: 1,
    checkpointLsn: 0,
    minRecoveryEndLsn: 0,
    minRecoveryEndTimeline: 0,
  };
}
