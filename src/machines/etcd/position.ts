/**
 * Records how far this machine's etcd member has got. etcd writes every entry and every election to its WAL, so the
 * member is asked only when its files have changed.
 */

import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import { scaled } from '../../base/time-scale.ts';
import type { EtcdProgress, EtcdStatus } from '../../store/etcd/admin.ts';
import type { Cluster } from '../cluster.ts';
import type { Layout } from '../layout.ts';
import { stampOf } from '../system/file-stamp.ts';
import { readEtcdFile, writePosition } from './data-directory.ts';

/** The member is asked once more after this time, because a file's time may be too coarse to show a second write. */
const RECHECK_MS = scaled(60_000);

type Status = EtcdStatus & EtcdProgress;

/** A summary that changes with elections and members, but not with keys, which the watch reports. */
const stateOf = (status: Status | null): string =>
  status ? `${status.id} ${status.leaderId} ${status.index - status.revision}` : '';

export class PositionRecorder {
  readonly #clock: Clock;
  readonly #onChange: () => void;
  #status: Status | null = null;
  #files: readonly string[] = [];
  /** Set while the recorded position is the member's latest. */
  #settled: { readonly stamp: string; readonly until: number } | null = null;

  /** @param onChange etcd may have another leader or other members, or another program has changed its files */
  constructor(clock: Clock, onChange: () => void) {
    this.#clock = clock;
    this.#onChange = onChange;
  }

  get isSettled(): boolean {
    return this.#settled !== null;
  }

  /** Records the previous call's position, because etcd reports an entry shortly before it is on disk. */
  async record(cluster: Cluster): Promise<void> {
    const { layout, address } = cluster.machine;
    const [settled, previous, now] = [this.#settled, this.#status, this.#clock.now()];
    if (settled && now < settled.until && settled.stamp === stampOf(this.#files)) return;
    this.#settled = null;
    // Without the list of files, the member is asked in every call.
    const found = await memberFiles(layout).catch(() => null);
    this.#files = found?.files ?? [];
    const stamp = stampOf(this.#files);
    const status = await cluster.etcd.status(cluster.etcdUrl(address)).catch(() => null);
    this.#status = status;
    const isSame = status?.id === previous?.id && status?.index === previous?.index;
    if (stateOf(status) !== stateOf(previous) || (isSame && settled && settled.stamp !== stamp))
      this.#onChange();
    if (previous && previous.id === status?.id) await writePosition(layout, previous);
    if (found && isSame && (status?.leaderId || !found.hasMember))
      this.#settled = { stamp, until: settled?.stamp === stamp ? Infinity : now + RECHECK_MS };
  }
}

export interface MemberFiles {
  readonly hasMember: boolean;
  /** The WAL's directory and its newest segment. */
  readonly wal: readonly string[];
  /** All that the member writes to. Without a member, that is etcd.yml, which changes when it gets one. */
  readonly files: readonly string[];
}

export async function memberFiles(layout: Layout): Promise<MemberFiles> {
  const { hasMember, dataDir, walDir } = await readEtcdFile(layout);
  if (!hasMember) return { hasMember, wal: [], files: [layout.etcd] };
  const segments = (await readdir(walDir)).filter((name) => name.endsWith('.wal')).sort();
  const wal = [walDir, join(walDir, segments.at(-1) ?? '')];
  return { hasMember, wal, files: [...wal, join(dataDir, 'member/snap/db')] };
}
