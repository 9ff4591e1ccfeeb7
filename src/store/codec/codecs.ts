/**
 * Encodes and decodes Patroni's keys, except the member keys. Decoders accept what Patroni accepts and never throw.
 * Encoders write the same bytes as Patroni.
 */

import { isObject } from '../../base/objects.ts';
import type { LogicalStatus } from '../../core/model/cluster.ts';
import type { HistoryEntry } from '../../core/model/history.ts';
import { MAX_DEPTH, parseJson } from '../../core/model/input-limits.ts';
import type {
  ClusterView,
  FailoverRequest,
  Initialize,
  StatusKey,
  SyncContent,
} from '../../core/model/model.ts';
import type { KeyValue } from '../keyvalue.ts';
import { compactJson, described, isPosition, isTimeline, positionOf, wholeNumber } from './json.ts';
import type { Report } from './problems.ts';

/** The value of `failover` when there is no request. The key is never deleted. */
export const NO_FAILOVER = '{}';

/**
 * `/initialize` after a restore in place. Patroni cannot recognize abandoned data. It compares
 * the identifier as text, so the leading zero makes it refuse the cluster.
 */
export const restoredInitialize = (systemIdentifier: string): string => `0${systemIdentifier}`;

export function decodeInitialize(
  kv: KeyValue | undefined,
  owner: string | null,
  report: Report,
): Initialize {
  if (!kv) return { kind: 'absent' };
  const { value, modRevision } = kv;
  if (value === '') return { kind: 'bootstrapping', modRevision, owner };
  if (/^0?\d{10,20}$/.test(value)) {
    return { kind: 'initialized', systemIdentifier: value.replace(/^0/, ''), modRevision };
  }
  report(value, 'a system identifier (10 digits or more), or nothing during a bootstrap');
  return { kind: 'garbage', text: value, modRevision };
}

export function decodeConfig(kv: KeyValue | undefined, report: Report): ClusterView['config'] {
  if (!kv) return { kind: 'absent' };
  const values = parseJson(kv.value, () =>
    report('deeper nesting', `at most ${MAX_DEPTH} levels; the rest is ignored`),
  );
  if (isObject(values)) return { kind: 'valid', values, modRevision: kv.modRevision };
  report(kv.value, 'a JSON object');
  return { kind: 'garbage', text: kv.value, modRevision: kv.modRevision };
}

export interface StatusContent {
  readonly optime: number;
  readonly slots: Readonly<Record<string, number>>;
  readonly retainSlots: readonly string[];
  /** Those of `retainSlots` that are permanent. Patroni's field omits them, but elections wait for their members too. */
  readonly permanentSlots?: readonly string[];
  readonly logical?: LogicalStatus;
}

/** Empty parts are left out. */
export function encodeStatus(status: StatusContent): string {
  const retained = status.retainSlots.filter((name) => !status.permanentSlots?.includes(name));
  return compactJson({
    optime: status.optime,
    slots: Object.keys(status.slots).length > 0 ? status.slots : undefined,
    retain_slots: retained.length > 0 ? retained : undefined,
    permanent_member_slots: status.permanentSlots,
    logical: status.logical && {
      primary: status.logical.primary,
      failover_slots: status.logical.failoverSlots,
      synchronous: status.logical.synchronous,
      standby_slots: status.logical.standbySlots,
      forks: status.logical.forks,
      other_slots: status.logical.otherSlots,
      consumer_slots: status.logical.consumerSlots,
      lost: status.logical.lost,
      definitions: status.logical.definitions,
    },
  });
}

/** Accepts a bare number or an object, whose fields may be JSON strings. Falls back to the legacy `optime/leader`. */
export function decodeStatus(
  status: string | undefined,
  optime: string | undefined,
  report: Report,
  reportOptime: Report,
): StatusKey {
  const legacy = (): number | null => {
    const position = positionOf(optime);
    if (position === null && optime !== undefined) reportOptime(optime, 'a position in bytes');
    return position;
  };
  if (status === undefined) return { optime: legacy(), slots: {}, retainSlots: [] };
  const parsed = parseJson(status);
  if (isPosition(parsed)) return { optime: parsed, slots: {}, retainSlots: [] };
  if (!isObject(parsed)) {
    report(status, 'a JSON object or a position in bytes');
    return { optime: legacy(), slots: {}, retainSlots: [] };
  }
  const position = positionOf(parsed.optime);
  if (position === null && parsed.optime !== undefined) report(status, 'optime: bytes');
  return {
    optime: position ?? legacy(),
    slots: decodeSlots(unwrapped(parsed.slots), report),
    retainSlots: [parsed.retain_slots, parsed.permanent_member_slots].flatMap((names) =>
      decodeNames(unwrapped(names), report),
    ),
    ...(isObject(parsed.logical) && { logical: decodeLogical(parsed.logical, report) }),
  };
}

function decodeLogical(fields: Readonly<Record<string, unknown>>, report: Report): LogicalStatus {
  const otherSlots = decodeNames(fields.other_slots, report, 'other_slots');
  const consumerSlots = decodeNames(fields.consumer_slots, report, 'consumer_slots');
  const lost = decodeNames(fields.lost, report, 'lost');
  const definitions = Object.entries(isObject(fields.definitions) ? fields.definitions : {}).filter(
    (entry): entry is [string, string] => typeof entry[1] === 'string',
  );
  return {
    primary: typeof fields.primary === 'string' ? fields.primary : '',
    failoverSlots: decodeNames(fields.failover_slots, report, 'failover_slots'),
    synchronous: fields.synchronous === true,
    standbySlots: decodeSlots(fields.standby_slots, report),
    forks: decodeSlots(fields.forks, report),
    ...(otherSlots.length > 0 && { otherSlots }),
    ...(consumerSlots.length > 0 && { consumerSlots }),
    ...(lost.length > 0 && { lost }),
    ...(definitions.length > 0 && { definitions: Object.fromEntries(definitions) }),
  };
}

function unwrapped(value: unknown): unknown {
  return typeof value === 'string' ? (parseJson(value) ?? value) : value;
}

function decodeSlots(value: unknown, report: Report): Readonly<Record<string, number>> {
  if (value === undefined || value === null) return {};
  if (!isObject(value)) {
    report(described(value), 'slots: an object of positions');
    return {};
  }
  const slots: [string, number][] = [];
  for (const [name, found] of Object.entries(value)) {
    const position = positionOf(found);
    if (position !== null) slots.push([name, position]);
    else report(`${name} ${described(found)}`, 'slots: positions in bytes');
  }
  return Object.fromEntries(slots);
}

function decodeNames(value: unknown, report: Report, field = 'retain_slots'): readonly string[] {
  if (value === undefined || value === null) return [];
  if (Array.isArray(value) && value.every((name) => typeof name === 'string')) return value;
  report(described(value), `${field}: a list of names`);
  return [];
}

export function encodeHistory(history: readonly HistoryEntry[]): string {
  return compactJson(
    history.map(({ timeline, switchLsn, reason, at, leader }) => {
      if (at === undefined) return [timeline, switchLsn, reason];
      return leader === undefined
        ? [timeline, switchLsn, reason, at]
        : [timeline, switchLsn, reason, at, leader];
    }),
  );
}

/** Null if the key is absent or any row is invalid, because a partial history would be misleading. */
export function decodeHistory(
  text: string | undefined,
  report: Report,
): readonly HistoryEntry[] | null {
  if (text === undefined) return null;
  const rows = parseJson(text);
  const entries = Array.isArray(rows) ? rows.map(decodeHistoryRow) : [null];
  const good = entries.filter((entry) => entry !== null);
  if (good.length === entries.length) return good;
  report(text, 'a JSON list of [timeline, position, reason, time, leader]');
  return null;
}

function decodeHistoryRow(row: unknown): HistoryEntry | null {
  if (!Array.isArray(row)) return null;
  const [timeline, switchLsn, reason, at, leader]: readonly unknown[] = row;
  if (!isTimeline(timeline) || !isPosition(switchLsn)) return null;
  return {
    timeline,
    switchLsn,
    reason: typeof reason === 'string' ? reason : '',
    ...(typeof at === 'string' ? { at } : {}),
    ...(typeof at === 'string' && typeof leader === 'string' ? { leader } : {}),
  };
}

export function encodeFailover(request: Omit<FailoverRequest, 'modRevision'>): string {
  return compactJson({
    leader: request.leader ?? undefined,
    member: request.candidate ?? undefined,
    scheduled_at: request.scheduledAt ?? undefined,
    requested_by: request.requestedBy,
  });
}

/** Null if there is no request. */
export function decodeFailover(kv: KeyValue | undefined, report: Report): FailoverRequest | null {
  if (!kv || kv.value === '' || kv.value === NO_FAILOVER) return null;
  const parsed = parseJson(kv.value);
  const fields = isObject(parsed) ? parsed : legacyFailover(parsed === undefined ? kv.value : '');
  const name = (value: unknown): string | null =>
    typeof value === 'string' && value !== '' ? value : null;
  const leader = name(fields.leader);
  const candidate = name(fields.member);
  if (leader === null && candidate === null) {
    if (Object.keys(fields).length > 0 || !isObject(parsed)) {
      report(kv.value, '{"leader","member","scheduled_at"} with a leader or a member, or {}');
    }
    return null;
  }
  // It is printed on terminals.
  const requestedBy = name(fields.requested_by)?.replace(/\p{C}/gu, ' ');
  return {
    leader,
    candidate,
    scheduledAt: name(fields.scheduled_at),
    ...(requestedBy && { requestedBy }),
    modRevision: kv.modRevision,
  };
}

/** `leader:candidate`, either of which may be missing. */
function legacyFailover(text: string): Readonly<Record<string, unknown>> {
  const legacy = /^\s*([^:\s{}[\]",]*)\s*(?::\s*([^:\s{}[\]",]*)\s*)?$/.exec(text);
  return legacy ? { leader: legacy[1], member: legacy[2] } : {};
}

/** Names sorted, as Patroni writes them. */
export function encodeSync({ leader, standbys, quorum }: SyncContent): string {
  const names = [...standbys].sort().join(',');
  return compactJson({ leader, quorum, sync_standby: names === '' ? null : names });
}

/**
 * Null only if the key is absent. An invalid value is marked `unreadable`: the synchronous standbys are then unknown,
 * which is not the same as having none (rule S4).
 */
export function decodeSync(kv: KeyValue | undefined, report: Report): ClusterView['sync'] {
  if (!kv) return null;
  const empty = { leader: null, standbys: [], quorum: 0, modRevision: kv.modRevision };
  const unreadable = { ...empty, unreadable: true } as const;
  const parsed = kv.value === '' ? {} : parseJson(kv.value);
  if (!isObject(parsed)) {
    report(kv.value, '{"leader","quorum","sync_standby"}');
    return unreadable;
  }
  const { leader, quorum, sync_standby: standbys } = parsed;
  const texts = [leader, standbys].every((value) => value == null || typeof value === 'string');
  const count = quorum == null ? 0 : wholeNumber(quorum);
  if (!texts || count === null) {
    report(kv.value, 'leader and sync_standby: names; quorum: a number');
    return unreadable;
  }
  return {
    leader: typeof leader === 'string' && leader !== '' ? leader : null,
    standbys:
      typeof standbys === 'string'
        ? standbys
            .split(',')
            .map((name) => name.trim())
            .filter(Boolean)
        : [],
    quorum: count,
    modRevision: kv.modRevision,
  };
}

/** Null if the key is absent or invalid, because a list that omits a member would be misleading. */
export function decodeFailsafe(text: string | undefined, report: Report): ClusterView['failsafe'] {
  if (text === undefined || text === '') return null;
  const parsed = parseJson(text);
  const entries = isObject(parsed) ? Object.entries(parsed) : null;
  const good = entries?.filter((entry): entry is [string, string] => typeof entry[1] === 'string');
  if (entries !== null && good?.length === entries.length) return Object.fromEntries(good);
  report(text, 'a JSON object of api_url by member name');
  return null;
}
