/** A member loses WAL that it has flushed: the end of it, or all that came after a snapshot of its disk (rule S14). */

import type { SimNode } from '../node.ts';
import type { Disk } from '../postgres/disk.ts';
import { Wal } from '../postgres/wal.ts';
import type { Fault } from '../schedule.ts';
import type { FaultTarget, Undo } from './target.ts';

/** What goes down when the damage happens. */
const OUTAGES = [
  'its server',
  "its server and the leader's machine",
  'its machine',
  'all machines',
  'all machines',
] as const;

/** The most WAL that is lost, as the time in which it was written, ms. */
const LOST_MS = 8000;

export function loseEndOfWal(target: FaultTarget, node: SimNode, { amount }: Fault): Undo {
  const { disk } = node;
  return strike(target, node, amount, () => {
    const from = target.world.scheduler.now - ((amount * 100) % 1) * LOST_MS - 500;
    const { wal, control } = disk;
    // Without its checkpoint record the server would not start at all.
    const first = wal.records.findIndex(
      ({ at, start, timeline }, index) =>
        at > from &&
        start > control.checkpointLsn &&
        timeline === wal.records[index - 1]?.timeline &&
        timeline === wal.timeline,
    );
    if (first > 0) cutAt(disk, first);
  });
}

function cutAt(disk: Disk, records: number): void {
  disk.wal = new Wal(disk.wal.records.slice(0, records));
  const { end, timeline } = disk.wal;
  const { control } = disk;
  if (control.minRecoveryEndLsn > end)
    Object.assign(control, { minRecoveryEndLsn: end, minRecoveryEndTimeline: timeline });
  disk.redo = { ...disk.redo, lsn: Math.min(disk.redo.lsn, end) };
  disk.walFrom = Math.min(disk.walFrom, end);
}

/** The snapshot is taken now, and put back in the middle of the fault. */
export function restoreSnapshot(
  target: FaultTarget,
  node: SimNode,
  { amount, forMs }: Fault,
): Undo {
  const { disk, server } = node;
  if (!isWhole(disk)) return () => undefined;
  server.replication.advance();
  const chance = target.world.random(`snapshot ${node.name}`);
  const [isClean, withState] = [chance.chance(0.3), chance.chance(0.5)];
  const { standbySignal, upstream, walFrom, firstWal, slotless, redo, conf, config } = disk;
  const data = {
    ...{ standbySignal, upstream, walFrom, firstWal, slotless, redo, conf, config },
    wal: disk.wal.copy(),
    histories: new Map(disk.histories),
    control: { ...disk.control },
    slots: new Map(disk.slots),
  };
  const { journal, sync, incarnation } = disk;
  let undo: Undo = () => undefined;
  const cancel = target.world.scheduler.after(forMs / 2, () => {
    target.world.scheduler.entered = true;
    undo = strike(target, node, amount, (isOff) => {
      Object.assign(disk, data);
      if (isClean) asAfterShutdown(disk);
      if (!withState || !isOff) return;
      disk.lostPromise = disk.journal.promise;
      Object.assign(disk, { journal, sync, incarnation });
    });
  });
  return () => {
    cancel();
    undo();
  };
}

/** A primary's last checkpoint stands for the shutdown checkpoint, so that the other members have that record too. */
function asAfterShutdown(disk: Disk): void {
  const { control, wal } = disk;
  if (control.state === 'in archive recovery') control.state = 'shut down in recovery';
  if (control.state !== 'in production' || control.timeline !== wal.timeline) return;
  const checkpoint = wal.records.findIndex(({ start }) => start === control.checkpointLsn);
  if (checkpoint < 0 || disk.standbySignal) return;
  cutAt(disk, checkpoint + 1);
  control.state = 'shut down';
}

export function isWhole(disk: Disk): boolean {
  const { kind, broken, marker, unlinked, ofAnotherCluster } = disk;
  if ((disk.damage ?? disk.damageRecord) !== null || disk.controlDamaged) return false;
  return kind === 'cluster' && (broken ?? marker ?? unlinked) === null && !ofAnotherCluster;
}

/** Machines that lost their power together come back in any order, within a third of a ttl. */
function strike(
  target: FaultTarget,
  node: SimNode,
  amount: number,
  damage: (isOff: boolean) => void,
): Undo {
  const { world, nodes, damages } = target;
  if (!damages?.mayBegin() || !nodes.every(({ disk }) => isWhole(disk))) return () => undefined;
  const outage = OUTAGES[Math.floor(amount * OUTAGES.length)] ?? 'its machine';
  const leader = target.leader();
  const down = {
    'its server': [],
    "its server and the leader's machine": leader === null ? [] : [leader],
    'its machine': [node],
    'all machines': nodes,
  }[outage];
  world.witness.note('FAULT', `${node.name} loses WAL, with ${outage} down`);
  for (const one of down) one.crash();
  node.server.kill();
  damages.losesWal(node, () => damage(!node.up));
  return () => {
    const spreadMs = (1000 * Number(target.config().ttl ?? 30)) / 3;
    for (const one of down)
      world.scheduler.after(world.random('power on').between(0, spreadMs), () => one.boot());
  };
}
