/** The members to check: those in etcd, this daemon's own, drained ones, and those whose key went away recently. */
import type { Member } from '../core/model/model.ts';
import type { Snapshot } from '../status/status.ts';
import type { CollectedMember } from './collected.ts';
import type { MemberChecks } from './member-checks.ts';

/** With a shorter member_slots_ttl, a dead member would be forgotten before anybody is alerted. */
const MIN_LISTED_MS = 5 * 60_000;
/** Containers may come back under a new name each time. */
const MAX_DEPARTED = 32;

interface Entry {
  key: Member | null;
  goneSince: number | null;
  readonly checks: MemberChecks;
}

export class Roster {
  readonly #entries = new Map<string, Entry>();
  readonly #checksOf: (name: string) => MemberChecks;

  constructor(checksOf: (name: string) => MemberChecks) {
    this.#checksOf = checksOf;
  }

  update({ cluster, name: own, now, settings }: Snapshot): void {
    const keys = new Map(cluster?.members.map((key) => [key.name, key]));
    const always = [own, ...(cluster?.drained ?? []).map(({ name }) => name)];
    for (const name of [...always, ...keys.keys()]) {
      if (!this.#entries.has(name))
        this.#entries.set(name, { key: null, goneSince: null, checks: this.#checksOf(name) });
    }
    if (cluster === null) return;
    const departed: { name: string; forMs: number }[] = [];
    for (const [name, entry] of this.#entries) {
      entry.key = keys.get(name) ?? entry.key;
      entry.goneSince = keys.has(name) ? null : (entry.goneSince ?? now);
      if (entry.goneSince !== null && !always.includes(name))
        departed.push({ name, forMs: now - entry.goneSince });
    }
    // The cluster stops expecting a member back when it drops the member's slot.
    const listedMs = Math.max(MIN_LISTED_MS, settings.memberSlotsTtlMs);
    for (const [rank, { name, forMs }] of departed.sort((a, b) => a.forMs - b.forMs).entries()) {
      const removed = cluster.removedMembers?.includes(name) === true;
      if (!removed && rank < MAX_DEPARTED && forMs < listedMs) continue;
      this.#entries.get(name)?.checks.close();
      this.#entries.delete(name);
    }
  }

  keyOf(name: string): Member | null {
    return this.#entries.get(name)?.key ?? null;
  }

  async refresh(): Promise<void> {
    await Promise.all([...this.#entries.values()].map(({ checks }) => checks.refresh()));
  }

  members(): CollectedMember[] {
    return [...this.#entries].map(([name, { checks, ...entry }]) => ({
      name,
      ...entry,
      ...checks.results,
    }));
  }

  close(): void {
    for (const { checks } of this.#entries.values()) checks.close();
  }
}
