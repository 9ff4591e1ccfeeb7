/** The parameters of a health check, such as `lag=1MB`, judged by what a member was when its daemon stopped. Pure. */
import { parseBytes } from '../../config/schema/values.ts';

export interface Standing {
  readonly leads: boolean;
  readonly tags: Readonly<Record<string, unknown>>;
  /** Null: the member has no walreceiver, or that is unknown. */
  readonly receiver: { readonly state: string; readonly lagBytes: number } | null;
}

const WITHOUT_TAGS = /^\/(|primary|master|leader|read-write|patroni|liveness|readiness)$/;
const WITHOUT_LAG = /^\/(health|patroni|liveness)$/;

/** As Patroni judges them, except that a standby without a walreceiver meets no condition on its replication. */
export function meetsConditions(
  path: string,
  query: URLSearchParams,
  { leads, tags, receiver }: Standing,
): boolean {
  const asksStandby = !leads && !WITHOUT_LAG.test(path);
  return [...query].every(([name, wanted]) => {
    if (wanted === '') return true;
    if (name.startsWith('tag_')) {
      const value = tags[name.slice('tag_'.length)];
      return WITHOUT_TAGS.test(path) || (value != null && String(value) === wanted);
    }
    if (name === 'replication_state') return !asksStandby || receiver?.state === wanted;
    const allowed = name === 'lag' && asksStandby ? parseBytes(wanted) : undefined;
    return allowed === undefined || (receiver !== null && receiver.lagBytes <= allowed);
  });
}
