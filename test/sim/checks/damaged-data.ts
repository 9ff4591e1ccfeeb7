/** A member that has reported damaged data leads only as the last choice, and is not cloned while a sound one runs. */
import type { Decision } from '../../../src/core/model/model.ts';
import type { SimNode } from '../node.ts';
import type { Machine } from '../world.ts';
import { canTell, isWanted, type Losses } from './losses.ts';
import { storeIsWell } from './steady.ts';
import type { Watched } from './watched.ts';

/** Every member has read a report by then, unless a request to etcd was lost, ms. */
const PUBLISHED_MS = 4000;

export class DamagedData {
  readonly #watched: Watched;
  readonly #losses: Losses;

  constructor(watched: Watched, losses: Losses) {
    this.#watched = watched;
    this.#losses = losses;
  }

  elected(name: string): void {
    const { nodes, truth, violate } = this.#watched;
    const winner = nodes.find((node) => node.name === name);
    // A running primary that takes its key back is not chosen anew.
    if (winner?.server.state !== 'standby' || isWanted(truth, name)) return;
    if (!this.#isKnownAsDamaged(winner)) return;
    // The last leader has just shown that it cannot lead, so nobody waits for it.
    const former = [truth.vacancy?.by, truth.sync?.leader];
    const sound = nodes.find(
      (node) =>
        isSound(node) &&
        !former.includes(node.name) &&
        node.disk.wal.timeline === winner.disk.wal.timeline &&
        this.#losses.living(node, winner),
    );
    if (sound !== undefined)
      violate('damaged member leads', `${name} is elected although ${sound.name} is sound`);
  }

  decided({ name }: Machine, { steps }: Decision): void {
    const { nodes, violate } = this.#watched;
    for (const step of steps) {
      if (step.do !== 'startJob') continue;
      const { job } = step;
      if (job.kind !== 'clone' && job.kind !== 'reinitialize') continue;
      const source = nodes.find((node) => node.name === job.from.name);
      const sound = nodes.find((node) => isSound(node) && node.server.accepts);
      if (source !== undefined && sound !== undefined && this.#isKnownAsDamaged(source))
        violate('damaged source', `${name} clones ${source.name} although ${sound.name} is sound`);
    }
  }

  #isKnownAsDamaged(node: SimNode): boolean {
    const { world, nodes, truth } = this.#watched;
    const { damage, damageRecord } = node.disk;
    if (damage === null || damageRecord === null || !storeIsWell(this.#watched)) return false;
    const since = Math.max(
      damageRecord.at,
      world.weather.badUntil,
      truth.memberSince.get(node.name) ?? 0,
    );
    const isHeard = nodes.every((other) => other === node || canTell(world, node, other));
    return isHeard && world.scheduler.now - since > PUBLISHED_MS;
  }
}

function isSound({ disk }: SimNode): boolean {
  const { kind, broken, damage, damageRecord, controlDamaged } = disk;
  return kind === 'cluster' && (broken ?? damage ?? damageRecord) === null && !controlDamaged;
}
