/** Keeps the record of this member's damage, and tells the status and the log when it changes. */
import { join } from 'node:path';
import { decodeJson } from '../../base/json-file.ts';
import type { DamagedPlace } from '../../core/model/damage.ts';
import type { Parts } from '../../postgres/parts.ts';
import { describePlaces } from '../../protocol/damage.ts';
import { StateFile } from '../state-file.ts';
import type { DueScan } from './due-scan.ts';
import { type DamageRecord, damageRecord, withDamage } from './record.ts';

export class OwnData {
  readonly #parts: Pick<Parts, 'clock' | 'log'>;
  readonly #file: StateFile;
  readonly #onChange: () => void;
  #record: DamageRecord = {};

  constructor(parts: Pick<Parts, 'clock' | 'log' | 'places'>, onChange: () => void) {
    this.#parts = parts;
    this.#onChange = onChange;
    const path = join(parts.places.stateDir, 'damage.json');
    this.#file = new StateFile(path, (text) => parts.log('warning', text));
  }

  get record(): DamageRecord {
    return this.#record;
  }

  /** A record that cannot be understood may have named damage, so a scan finds out again. @throws an I/O error */
  async load(): Promise<void> {
    const text = await this.#file.load();
    if (text === null) return;
    const suspicion = { pace: 'full', why: 'damage.json is unreadable' } as const;
    this.#set(decodeJson(text, damageRecord()) ?? { suspicion });
  }

  /** Writes the record if the file lacks a change. A disk that is damaged may refuse for a while. */
  save(): void {
    const text = JSON.stringify(this.#record);
    void this.#file.save(text === '{}' ? null : text);
  }

  found(places: readonly DamagedPlace[], incarnation: string | null): void {
    const record = withDamage(this.#record, places, incarnation);
    if (record === this.#record) return;
    const text = `this member's data are damaged: ${describePlaces(places)}`;
    this.#parts.log('error', text, { event: 'data.damaged' });
    this.#set(record);
  }

  /** @param seen what has raised the suspicion, so that it does not do so again */
  suspect(scan: DueScan, seen: Pick<DamageRecord, 'lastFailure' | 'lastBackup'> = {}): void {
    const suspicion = this.#record.suspicion?.pace === 'full' ? this.#record.suspicion : scan;
    this.#set({ ...this.#record, ...seen, suspicion });
  }

  /**
   * Ends the damage and the suspicion that were known when the scan began. What was found during the scan may lie in
   * pages that it had already read.
   */
  passed(before: DamageRecord): void {
    const { damage, suspicion, ...rest } = this.#record;
    if (damage !== before.damage) return;
    const at = this.#parts.clock.wall().toISOString();
    if (damage !== undefined)
      this.#parts.log('info', "this member's data are sound again", { event: 'data.repaired' });
    this.#set({
      ...rest,
      ...(suspicion !== before.suspicion && { suspicion }),
      ...(damage && { repaired: { places: damage.places, at } }),
    });
  }

  #set(record: DamageRecord): void {
    this.#record = record;
    this.save();
    this.#onChange();
  }
}
