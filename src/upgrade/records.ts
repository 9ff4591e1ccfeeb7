/** The two records of an upgrade's state: the cluster's phase in etcd, and this member's journal. */
import type { Upgrade, UpgradeRecord } from '../core/model/upgrade.ts';
import type { Context } from './context.ts';
import { type Journal, readJournal, writeJournal } from './journal.ts';

export class Records {
  readonly #context: Context;
  #journal: Journal | null = null;
  /** Kept for the next attempt, in case etcd does not accept the failure. */
  #cause = 'the daemon of the primary was interrupted, or another member became the leader';

  constructor(context: Context) {
    this.#context = context;
  }

  get journal(): Journal | null {
    return this.#journal;
  }

  /** @throws Error the journal is damaged */
  async loadJournal(): Promise<void> {
    this.#journal = await readJournal(this.#context.parts.places.stateDir);
  }

  async writeJournal(journal: Journal): Promise<void> {
    await writeJournal(this.#context.parts.places.stateDir, journal);
    this.#journal = journal;
  }

  /** Changes the record in etcd unless it has gone on to another phase or direction. @returns whether it did */
  async update(
    observed: Upgrade,
    change: (now: Upgrade) => Partial<UpgradeRecord>,
  ): Promise<boolean> {
    const { store } = this.#context;
    for (;;) {
      const { upgrade } = await store.read();
      if (
        upgrade?.id !== observed.id ||
        upgrade.phase !== observed.phase ||
        upgrade.rollback !== observed.rollback
      )
        return false;
      if (await store.upgrade.replace({ ...upgrade, ...change(upgrade) }, upgrade.modRevision))
        return true;
    }
  }

  /** After this, the conversion can no longer be committed. */
  async fail(upgrade: Upgrade, error = this.#cause): Promise<void> {
    const { parts } = this.#context;
    this.#cause = error;
    if (await this.update(upgrade, () => ({ phase: 'failed', error })))
      parts.log('error', `the major upgrade has failed: ${error}`, { event: 'upgrade.failed' });
  }
}
