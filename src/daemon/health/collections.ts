/**
 * The latest diagnostics of all members. A daemon proves that it is a member with a random key, whose digest is in
 * the report at its published URL. That works with every login and allowlist, and shows a viewer nothing.
 */
import { hash, randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { bodyOf, exchange } from '../../base/net/http.ts';
import type { Known } from '../../core/model/known.ts';
import { NOT_COLLECTED_YET } from '../../health/pending.ts';
import type { PeerAccess } from '../../peers/peers.ts';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { type Diagnostics, diagnosticsSchema } from '../../protocol/diagnostics.ts';
import { MEMBER_KEY_HEADER, type PeerChecks } from '../../protocol/health-schemas.ts';

const FETCH_MS = 4000;
/** Several intervals: the member has stopped collecting. */
const EXPIRES_MS = 3_600_000;

export interface Collection {
  readonly id: string;
  readonly leader: string | null;
  /** When it began, monotonic ms. */
  readonly at: number;
  readonly diagnostics: Diagnostics;
}

export const digestOf = (key: string): string => hash('sha256', key);

let schema: ReturnType<typeof diagnosticsSchema> | undefined;

export class Collections {
  readonly #key = randomUUID();
  readonly keyDigest = digestOf(this.#key);
  readonly latest = new Map<string, Collection>();
  /** How often a member's pg_hba rules have changed. */
  ruleChanges = 0;
  readonly #failures = new Map<string, string>();
  readonly #clock: Clock;
  readonly #access: () => PeerAccess;

  constructor(clock: Clock, access: () => PeerAccess) {
    this.#clock = clock;
    this.#access = access;
  }

  /** A primary reports other facts than a standby, so those from under another leader do not count. */
  of(name: string, leader: string | null): Known<Diagnostics> {
    const found = this.latest.get(name);
    if (found?.leader === leader && this.#clock.now() - found.at < EXPIRES_MS)
      return { known: true, value: found.diagnostics };
    return { known: false, why: this.#failures.get(name) ?? NOT_COLLECTED_YET };
  }

  /** Fetches the collections that are new. Never rejects. */
  async fetch(
    { members, scope }: ClusterStatus,
    peers: ReadonlyMap<string, PeerChecks>,
  ): Promise<void> {
    for (const name of this.latest.keys())
      if (!members.some((one) => one.name === name)) this.latest.delete(name);
    this.#failures.clear();
    const fetched = members.map(async ({ name, apiUrl }) => {
      const offered = peers.get(name)?.collection;
      if (!offered || apiUrl === null || offered.id === this.latest.get(name)?.id) return;
      const at = this.#clock.now() - offered.ageMs;
      try {
        const diagnostics = await this.#get(apiUrl);
        if (diagnostics.name !== name || diagnostics.scope !== scope)
          throw new Error('another member answered');
        const [before, after] = [this.latest.get(name)?.diagnostics.hba, diagnostics.hba];
        if (
          before?.known &&
          after.known &&
          !isDeepStrictEqual(before.value.rules, after.value.rules)
        )
          this.ruleChanges += 1;
        this.latest.set(name, { ...offered, at, diagnostics });
      } catch (error) {
        this.#failures.set(name, `its diagnostics cannot be read: ${messageOf(error)}`);
      }
    });
    await Promise.all(fetched);
  }

  #get(apiUrl: string): Promise<Diagnostics> {
    const { tls, credentials } = this.#access();
    const sent = {
      method: 'GET',
      body: '',
      credentials,
      headers: { [MEMBER_KEY_HEADER]: this.#key },
    };
    const url = new URL('/api/db/node/diagnostics', apiUrl);
    return exchange({ url, tls, sent }, FETCH_MS, async (response) => {
      if (response.statusCode !== 200) throw new Error(`HTTP status ${response.statusCode}`);
      schema ??= diagnosticsSchema();
      const { data } = schema.safeParse(JSON.parse(await bodyOf(response)));
      if (data === undefined) throw new Error('their format is unknown');
      return data;
    });
  }
}
