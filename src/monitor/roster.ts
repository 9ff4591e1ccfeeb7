/** The members to check: those in etcd, this daemon's own, expected and drained ones, and those whose key went away recently. */

import { type ExpectedMember, MAX_ABSENT_MEMBERS } from '../core/model/health-lists.ts';
import type { Member } from '../core/model/model.ts';
import type { Snapshot } from '../status/status.ts';
import type { CollectedMember } from './collected.ts';
import type { MemberChecks } from './member-checks.ts';

/** For a member that `tenure/expected` never listed, as when etcd rejects writes. */
const MIN_LISTED_MS = 5 * 60_000;

interface Entry {
  key: Member | null;
  goneSince: number | null;
  readonly checks: MemberChecks;
}

export class Roster {
  readonly #entries = new Map<string, Entry>();
  #expected: readonly ExpectedMember[] = [];
  readonly #checksOf: (name: string) => MemberChecks;

  constructor(checksOf: (name: string) => MemberChecks) {
    this.#checksOf = checksOf;
  }

  update({ cluster, name: own, now, settings }: Snapshot): void {
    const keys = new Map(cluster?.members.map((key) => [key.name, key]));
    const always = [own, ...(cluster?.drained ?? []).map(({ name }) => name)];
    const before = this.#expected.map(({ name }) => name);
    this.#expected = cluster?.expected?.members ?? [];
    const expected = this.#expected.map(({ name }) => name);
    for (const name of [...always, ...expected, ...keys.keys()]) {
      if (!this.#entries.has(name))
        this.#entries.set(name, { key: null, goneSince: null, checks: this.#checksOf(name) });
    }
    if (cluster === null) return;
    const departed: { name: string; entry: Entry; forMs: number }[] = [];
    for (const [name, entry] of this.#entries) {
      entry.key = keys.get(name) ?? entry.key;
      entry.goneSince = keys.has(name) ? null : (entry.goneSince ?? now);
      if (entry.goneSince !== null && !always.includes(name))
        departed.push({ name, entry, forMs: now - entry.goneSince });
    }
    const listedMs = Math.max(MIN_LISTED_MS, settings.memberSlotsTtlMs);
    for (const [rank, { name, entry, forMs }] of departed
      .sort((a, b) => a.forMs - b.forMs)
      .entries()) {
      const removed =
        cluster.removedMembers?.includes(name) ||
        (expected.length > 0 && before.includes(name) && !expected.includes(name));
      const recent = rank < MAX_ABSENT_MEMBERS && forMs < listedMs;
      if (!recent) entry.key = null;
      if (!removed && (recent || expected.includes(name))) continue;
      entry.checks.close();
      this.#entries.delete(name);
    }
  }

  /** Without `tenure`, a check sends no login: another machine may have a long-absent member's address by now. */
  addressOf(name: string): Pick<Member, 'apiUrl' | 'tenure'> {
    const apiUrl = this.#expected.find((one) => one.name === name)?.apiUrl ?? null;
    return this.#entries.get(name)?.key ?? { apiUrl, tenure: null };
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
