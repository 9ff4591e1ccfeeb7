/**
 * Persists etcd's cluster id and discovered members, so that a restarted daemon finds the same
 * etcd cluster when a configured host is down or was reinstalled.
 */
import { z } from 'zod';
import { writePrivate } from '../base/files.ts';
import { readJson } from '../base/json-file.ts';
import type { SavedEtcdMembers, SavedMemberList } from '../store/etcd/members.ts';

const schema = z.object({
  named: z.array(z.string()),
  clusterId: z.string(),
  urls: z.array(z.string()),
});

type Known = z.infer<typeof schema>;

export class EtcdMembersFile implements SavedEtcdMembers {
  readonly #path: string;
  #last: Known | null = null;

  constructor(path: string) {
    this.#path = path;
  }

  /** Never rejects: without the file, the configured endpoints are used. */
  async load(): Promise<void> {
    this.#last = await readJson(this.#path, schema, 'ignore').catch(() => null);
  }

  /** Returns null if the configured endpoints (`named`) have changed, as they may belong to another etcd. */
  savedFor(named: readonly string[]): SavedMemberList | null {
    if (this.#last?.named.join() !== named.join()) return null;
    const { clusterId, urls } = this.#last;
    return { clusterId, urls };
  }

  keep(named: readonly string[], { clusterId, urls }: SavedMemberList): void {
    const known = { named: [...named], clusterId, urls: [...urls] };
    const text = JSON.stringify(known);
    if (text === JSON.stringify(this.#last)) return;
    this.#last = known;
    writePrivate(this.#path, `${text}\n`).catch(() => {
      this.#last = null;
    });
  }
}
