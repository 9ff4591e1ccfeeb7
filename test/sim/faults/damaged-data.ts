/**
 * A page, a relation's file or pg_control is damaged. The daemon's watch and its scans do not run in the simulator, so
 * {@link report} stands in for them, and tells the real rules what they would have found.
 */

import type { Damage, DamageReport } from '../../../src/core/model/damage.ts';
import type { SimNode } from '../node.ts';
import type { Fault } from '../schedule.ts';
import { isWhole } from './lost-wal.ts';
import type { FaultTarget, Undo } from './target.ts';

const LOOK_MS = 500;
/** From the damage to the first read that fails or the scan that finds it, at the most. */
const UNNOTICED_MS = 10_000;
/** A whole scan. */
const SCAN_MS = 3000;

function mayDamage({ damages, nodes }: FaultTarget): boolean {
  return damages?.mayBegin() === true && nodes.every(({ disk }) => isWhole(disk));
}

/** In half of the cases the machine is off meanwhile. */
function whileRunningOrOff(node: SimNode, { amount }: Fault): Undo {
  if (amount < 0.5) return () => undefined;
  node.crash();
  return () => node.boot();
}

export function damageRelation(target: FaultTarget, node: SimNode, fault: Fault): Undo | undefined {
  if (!mayDamage(target)) return undefined;
  const { scheduler } = target.world;
  // A short or missing file concerns the whole relation.
  const block = fault.kind === 'page damaged' ? 7 : null;
  node.disk.damage = {
    id: `${node.name} ${scheduler.now}`,
    places: [{ file: 'base/5/16384', block }],
    noticedAt: scheduler.now + ((fault.amount * 10) % 1) * UNNOTICED_MS,
  };
  const look = (): void => {
    for (const one of target.nodes) report(one, target);
    const { nodes } = target;
    const remains = ({ disk, daemon }: SimNode): boolean =>
      (disk.damage ?? disk.damageRecord ?? daemon?.runtime.status.damageReport.sound) != null;
    if (nodes.some(remains)) scheduler.after(LOOK_MS, look);
  };
  look();
  return whileRunningOrOff(node, fault);
}

/** Brings the record in the state directory up to date, and gives the daemon what it is to publish. */
function report(node: SimNode, { world, nodes }: FaultTarget): void {
  const { disk, server, daemon } = node;
  const { now } = world.scheduler;
  if (daemon?.process.runs !== true) return;
  const scanned = (since: number): boolean =>
    server.accepts && disk.damage === null && now - Math.max(since, server.since) >= SCAN_MS;
  if (server.accepts && disk.damage !== null && now >= disk.damage.noticedAt) {
    const { id, places } = disk.damage;
    const at = disk.damageRecord?.at ?? now;
    disk.damageRecord = { id, places, incarnation: disk.incarnation, at };
  } else if (scanned(0)) disk.damageRecord = null;
  const found = nodes.flatMap((other) => (other === node ? [] : (other.disk.damageRecord ?? [])));
  const checked = server.accepts && disk.damage === null ? found : [];
  const sound = checked.map(({ id, at }) => [id, server.serves && scanned(at) ? 'scan' : 'places']);
  const next: DamageReport = {
    ...(disk.damageRecord && { damage: published(disk.damageRecord, disk.incarnation) }),
    ...(sound.length > 0 && { sound: Object.fromEntries(sound) }),
  };
  const { runtime, process } = daemon;
  if (JSON.stringify(next) === JSON.stringify(runtime.status.damageReport)) return;
  runtime.status.damageReport = next;
  process.deliver(() => runtime.hint('the report of damage has changed'));
}

function published({ id, places, incarnation }: Damage, present: string | null): Damage {
  return { id, places, incarnation, ...(incarnation === present && { repairsItself: true }) };
}

/** Only beside standbys that stream: commits that have one copy cannot outlast its loss. */
export function damageControlFile(
  target: FaultTarget,
  node: SimNode,
  fault: Fault,
): Undo | undefined {
  const leader = target.leader();
  const streaming = leader?.server.followers().length ?? 0;
  const confirms = !target.synchronous || leader?.server.commits.names !== '';
  if (!mayDamage(target) || streaming < target.nodes.length - 1 || !confirms) return undefined;
  const undo = whileRunningOrOff(node, fault);
  node.disk.controlDamaged = true;
  target.diskLost(node);
  return undo;
}
