/** The cluster's keys as Patroni reads them. */

import { type Keys, memberName } from '../../../src/store/codec/keys.ts';
import type { KeyValue } from '../../../src/store/keyvalue.ts';

export interface MemberRecord {
  readonly name: string;
  readonly leaseId: string | null;
  readonly apiUrl: string | null;
  readonly connUrl: string | null;
  /** An absent flag means that it is done. */
  readonly checkpointDone: boolean;
  readonly nofailover: boolean;
  readonly position: number;
}

export interface FailoverRequest {
  readonly leader: string | null;
  readonly candidate: string | null;
  /** Epoch ms. */
  readonly at: number | null;
}

export interface View {
  readonly leader: { readonly name: string; readonly leaseId: string | null } | null;
  readonly members: readonly MemberRecord[];
  readonly failover: FailoverRequest | null;
  readonly optime: number | null;
  readonly slots: Readonly<Record<string, number>>;
  readonly retainSlots: readonly string[];
  /** Last entry of `/history` + 1; 1 for an empty list, 0 without any. */
  readonly timeline: number;
  /** Null: the key is not there, or no object. */
  readonly config: Readonly<Record<string, unknown>> | null;
}

type Json = Readonly<Record<string, unknown>>;

export function viewOf(keys: Keys, kvs: readonly KeyValue[]): View {
  const found = (key: string): KeyValue | null => kvs.find((one) => one.key === key) ?? null;
  const leader = found(keys.leader);
  const status = objectIn(found(keys.status)?.value);
  const history = parsed(found(keys.history)?.value);
  return {
    leader: leader === null ? null : { name: leader.value, leaseId: leader.leaseId },
    members: kvs.flatMap((one) => {
      const name = memberName(keys, one.key);
      return name === null ? [] : [memberOf(name, one)];
    }),
    failover: requestIn(objectIn(found(keys.failover)?.value)),
    optime: typeof status?.optime === 'number' ? status.optime : null,
    slots: (status?.slots ?? {}) as Record<string, number>,
    retainSlots: (status?.retain_slots ?? []) as string[],
    timeline: Array.isArray(history) ? Number(history.at(-1)?.[0] ?? 0) + 1 : 0,
    config: objectIn(found(keys.config)?.value),
  };
}

function memberOf(name: string, { value, leaseId }: KeyValue): MemberRecord {
  const data = objectIn(value) ?? {};
  const text = (field: unknown): string | null => (typeof field === 'string' ? field : null);
  const tags = (data.tags ?? {}) as Json;
  return {
    name,
    leaseId,
    apiUrl: text(data.api_url),
    connUrl: text(data.conn_url),
    checkpointDone: data.checkpoint_after_promote !== false,
    nofailover: tags.nofailover === true || tags.failover_priority === 0,
    position: Number(data.xlog_location ?? 0),
  };
}

function requestIn(data: Json | null): FailoverRequest | null {
  const { leader = null, member = null, scheduled_at: at } = data ?? {};
  if (leader === null && member === null) return null;
  return {
    leader: leader as string | null,
    candidate: member as string | null,
    at: typeof at === 'string' ? Date.parse(at) : null,
  };
}

function objectIn(text: string | undefined): Json | null {
  const value = parsed(text);
  return typeof value === 'object' && value !== null && !Array.isArray(value)
    ? (value as Json)
    : null;
}

function parsed(text: string | undefined): unknown {
  try {
    return JSON.parse(text ?? 'null');
  } catch {
    return null;
  }
}
