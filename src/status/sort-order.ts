/** Compares this member's collation versions with the primary's, for the health checks and the member key. */
import {
  type Collations,
  type CollationVersions,
  differsFrom,
  VERSION_MARKS,
} from '../core/model/collations.ts';
import type { ClusterView, SqlFacts } from '../core/model/model.ts';
import type { Settings } from '../core/model/settings.ts';
import { memberNamed } from '../core/situation.ts';

/** Every member reads the member keys in each cycle. */
const PUBLISHED_VERSIONS = 20;

/** `unchecked`: PostgreSQL has started since the last comparison, and may have loaded other libraries. */
export type SortVerdict = 'same' | 'different' | 'unchecked';

export class SortOrder {
  /** Why this member refuses clients as the primary: it has outdated indexes, or it does not know yet. */
  hold: 'outdated' | 'unchecked' | null = null;
  #own: Collations = { used: [], provided: {} };
  /** The start time of the postmaster that `#own` describes. Undefined: nothing reads the collations. */
  #readFrom: string | null | undefined;
  /** It outlasts the leader's keys, because an election needs it. */
  #primary: CollationVersions = {};
  #isDifferent = false;
  #tagged: { readonly from: Settings; readonly result: Settings } | null = null;

  /** From now on, a standby gets no reads until its collations have been read. */
  expectReads(): void {
    this.#readFrom ??= null;
  }

  read(own: Collations, postmasterStartTime: string): void {
    [this.#own, this.#readFrom] = [own, postmasterStartTime];
    this.#isDifferent = differsFrom(own, this.#primary);
  }

  /** A standby leader writes nothing, so only the catalogs count in a standby cluster. */
  observedCluster(cluster: ClusterView, { standbyCluster }: Settings): void {
    const leader = memberNamed(cluster, cluster.leader?.name ?? '');
    const published = leader?.role === 'primary' ? leader.tenure?.collations : undefined;
    this.#primary = standbyCluster ? {} : { ...this.#primary, ...published };
    this.#isDifferent = differsFrom(this.#own, this.#primary);
  }

  /** @param sql null: PostgreSQL does not answer, so the last verdict stays */
  verdict(sql: SqlFacts | null): SortVerdict {
    if (sql?.inRecovery === false) return 'same';
    if (this.#isDifferent) return 'different';
    if (sql === null || this.#readFrom === undefined) return 'same';
    return this.#readFrom === sql.postmasterStartTime ? 'same' : 'unchecked';
  }

  /** Whether the catalogs record another version than this server provides. */
  get hasMismatch(): boolean {
    return differsFrom(this.#own, {});
  }

  /** The version of glibc that the last known primary has published. */
  get primaryLibc(): string | undefined {
    return this.#primary.libc;
  }

  /**
   * For the member key. Undefined: none has been read. While the indexes suit no library, a primary publishes versions
   * that no standby has, so that none serves reads.
   */
  published(): CollationVersions | undefined {
    const mark = this.hold === 'outdated' ? VERSION_MARKS.unfinished : '';
    const versions = Object.entries(this.#own.provided)
      .slice(0, PUBLISHED_VERSIONS)
      .map(([name, version]) => [name, version + mark]);
    return versions.length === 0 ? undefined : Object.fromEntries(versions);
  }

  /** The client library and the maintenance commands learn from the tag that a member takes no reads. */
  withoutReads(settings: Settings): Settings {
    if (this.#tagged?.from !== settings) {
      const raw = { ...settings.tags.raw, noloadbalance: true };
      const tags = { ...settings.tags, noloadbalance: true, raw };
      this.#tagged = { from: settings, result: { ...settings, tags } };
    }
    return this.#tagged.result;
  }
}
