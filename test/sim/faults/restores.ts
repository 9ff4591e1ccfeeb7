/**
 * etcd has lost its quorum, and operators set it up anew while primary and daemons go on: from a backup, with the
 * same cluster id or another, with and without a bumped revision; or empty. What a real one shows then is in
 * `test/store/reset/backup.real.test.ts`.
 */
import type { Backup, MemoryStore } from '../../store/memory.ts';
import type { SimNode } from '../node.ts';
import type { Fault } from '../schedule.ts';
import type { Scheduler } from '../scheduler.ts';
import type { FaultTarget, Undo } from './target.ts';

/** From backup to backup, ms: often, so that one may be from any moment of an election. */
const EVERY_MS = 1500;
/** The cluster has been set up by then, ms. */
const FIRST_MS = 15_000;
/** As in etcd's own examples. */
const BUMP = 1_000_000_000;
/** One that writes might have made: only the keys tell of such a restore. */
const SMALL_BUMP = 1_000_000;

/** Taken while the store answers, as by a job of the operators'. */
export class Backups {
  readonly #taken: Backup[] = [];

  begin(scheduler: Scheduler, store: MemoryStore, answers: () => boolean): void {
    const take = (): void => {
      if (answers()) this.#taken.push(store.save());
      scheduler.after(EVERY_MS, take);
    };
    scheduler.at(FIRST_MS, take);
  }

  /** @param age in [0, 1): of the last one, or up to the first */
  pick(age: number): Backup | null {
    return this.#taken.at(-1 - Math.floor(age * this.#taken.length)) ?? null;
  }
}

/** Half of the time to the same cluster id, half of the time with a higher revision than any that was seen. */
export function restore(target: FaultTarget, _node: SimNode, { amount }: Fault): Undo | undefined {
  const { store, weather, witness } = target.world;
  // More often young than old: an operator takes the last good one.
  const backup = target.backups.pick((amount * 100) % 1 < 0.5 ? (amount * 10) % 1 : 0);
  if (backup === null || weather.outage) return undefined;
  weather.outage = true;
  return () => {
    const [other, bumped] = [amount < 0.5, amount % 0.5 < 0.25];
    const bump = Math.round(amount * 1000) % 3 === 0 ? BUMP : SMALL_BUMP;
    witness.note(
      'FAULT',
      `restored at revision ${backup.revision}${bumped ? `, bumped by ${bump}` : ''}, ${other ? 'another' : 'the same'} cluster id`,
    );
    target.replaceStore(() => {
      if (other) store.replace();
      store.restore(backup, bumped ? bump : 0);
    });
    weather.outage = false;
  };
}

/** Empty; where it is begun with the same flags it has the same cluster id. */
export function replace(target: FaultTarget, _node: SimNode, { amount }: Fault): Undo | undefined {
  const { store, weather } = target.world;
  if (weather.outage) return undefined;
  weather.outage = true;
  return () => {
    target.replaceStore(() => (amount < 0.7 ? store.replace() : store.wipe()));
    weather.outage = false;
  };
}
