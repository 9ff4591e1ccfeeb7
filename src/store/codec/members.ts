/** Encodes and decodes `members/<name>`, which other daemons and tools read. Unknown fields are ignored. */

import { orElse } from '../../base/errors.ts';
import { isObject, type Tree } from '../../base/objects.ts';
import { FLAGS_FOR_OLDEST_PEER, releaseRefusal } from '../../base/version.ts';
import { archiveReportOf } from '../../core/model/archive.ts';
import { binariesOf } from '../../core/model/binaries.ts';
import {
  DEGRADATIONS,
  type DegradationReport,
  REASONS_TO_GIVE_WAY,
} from '../../core/model/degradation.ts';
import { parseJson } from '../../core/model/input-limits.ts';
import type { MemberRecord, TenureRecord } from '../../core/model/model.ts';
import { PROMOTION_OBSTACLES } from '../../core/model/promotion-obstacle.ts';
import { REPLAY_OBSTACLES } from '../../core/model/replay-obstacle.ts';
import type { Tags } from '../../core/model/settings.ts';
import { STREAM_OBSTACLES } from '../../core/model/stream-obstacle.ts';
import { parseTags } from '../../core/model/tags.ts';
import { decodeDamage, encodeDamage } from './damage.ts';
import { compactJson, described, isPosition, isTimeline, POSITIONS, TIMELINES } from './json.ts';
import type { Report } from './problems.ts';

/** The member record, plus fields that only external readers of the key use. */
export type PublishedMember = MemberRecord & {
  /** Such as `proxy_url`, `scheduled_restart`; `tenure` is merged into our own object. */
  readonly extra?: Tree;
};

/** Writes the fields in Patroni's order, followed by the `tenure` object. */
export function encodeMember(record: PublishedMember): string {
  const fields: Tree = {
    conn_url: record.connUrl ?? undefined,
    api_url: record.apiUrl ?? undefined,
    state: record.state,
    role: record.role,
    version: record.version ?? undefined,
    proxy_url: undefined,
    checkpoint_after_promote: record.checkpointAfterPromote ? undefined : false,
    tags: Object.keys(record.tags.raw).length > 0 ? record.tags.raw : undefined,
    pending_restart: record.pendingRestart ? true : undefined,
    pending_restart_reason: record.pendingRestartReason ?? undefined,
    xlog_location: record.position ?? undefined,
    replay_lsn: record.replayLsn ?? undefined,
    receive_lsn: record.receiveLsn ?? undefined,
    replication_state: record.replicationState ?? undefined,
    timeline: record.timeline ?? undefined,
    scheduled_restart: record.scheduledRestart ?? undefined,
    pause: record.pause ? true : undefined,
  };
  const { tenure: ourExtra, ...extra } = record.extra ?? {};
  const more = Object.entries(extra).filter(([name]) => fields[name] === undefined);
  const tenure = encodeTenure(record, ourExtra);
  return compactJson({ ...fields, ...Object.fromEntries(more), tenure });
}

function encodeTenure({ tenure, archive }: MemberRecord, extra: unknown): Tree | undefined {
  if (tenure === null) return undefined;
  return {
    version: tenure.version,
    oldest_peer: tenure.oldestPeer,
    incarnation: tenure.incarnation ?? undefined,
    archive,
    standby_cluster: tenure.standbyCluster,
    takeover: tenure.takeover,
    ...FLAGS_FOR_OLDEST_PEER.member,
    usable_slots: tenure.usableSlots,
    missing: tenure.missing,
    collations: tenure.collations,
    slot_copy: tenure.slotCopy,
    replay: tenure.replay,
    stream_obstacle: tenure.streamObstacle,
    promotion_obstacle: tenure.promotionObstacle,
    unusable: tenure.unusable,
    awaited: tenure.awaited,
    outdated: tenure.outdated,
    degradation: tenure.degradation,
    follows_role: tenure.followsRole,
    gave_way: tenure.gaveWay,
    flapping: tenure.flapping,
    ...encodeDamage(tenure),
    ...(tenure.crashLoop && { crash_loop: true }),
    ...(isObject(extra) ? extra : {}),
  };
}

/** Never throws. An invalid field is reported and decoded as null. */
export function decodeMember(text: string, report: Report): MemberRecord {
  const parsed = parseJson(text);
  if (isObject(parsed)) return decodeFields(parsed, report);
  const legacy = /^(postgres(?:ql)?:\/\/[^?]*)\?application_name=(.*)$/.exec(text);
  if (legacy) return decodeFields({ conn_url: legacy[1], api_url: unescaped(legacy[2]) }, report);
  report(text, 'a JSON object');
  return decodeFields({}, report);
}

function decodeFields(fields: Tree, report: Report): MemberRecord {
  const text = (name: string): string | null => {
    const value = fields[name];
    if (typeof value === 'string') return value;
    if (value !== undefined && value !== null) report(`${name} ${described(value)}`, 'a string');
    return null;
  };
  const position = (name: string): number | null => {
    const value = fields[name];
    if (isPosition(value)) return value;
    if (value !== undefined && value !== null) report(`${name} ${described(value)}`, POSITIONS);
    return null;
  };
  const { timeline } = fields;
  if (timeline !== undefined && timeline !== null && !isTimeline(timeline)) {
    report(`timeline ${described(timeline)}`, TIMELINES);
  }
  const role = text('role') ?? '';
  const archive = archiveReportOf(object(fields.tenure)?.archive);
  return {
    connUrl: text('conn_url'),
    apiUrl: text('api_url'),
    state: text('state') ?? '',
    role: role === 'master' ? 'primary' : role,
    version: text('version'),
    checkpointAfterPromote: fields.checkpoint_after_promote !== false,
    tags: decodeTags(fields.tags),
    pendingRestart: fields.pending_restart === true,
    pendingRestartReason: object(fields.pending_restart_reason),
    scheduledRestart: object(fields.scheduled_restart),
    position: position('xlog_location'),
    replayLsn: position('replay_lsn'),
    receiveLsn: position('receive_lsn'),
    replicationState: text('replication_state'),
    timeline: isTimeline(timeline) ? timeline : null,
    pause: fields.pause === true,
    tenure: decodeTenure(fields.tenure),
    ...(archive && { archive }),
  };
}

function object(value: unknown): Tree | null {
  return isObject(value) && Object.keys(value).length > 0 ? value : null;
}

function names(value: unknown): readonly string[] | null {
  return Array.isArray(value) ? value.filter((name) => typeof name === 'string') : null;
}

function texts(value: unknown): Readonly<Record<string, string>> | null {
  if (!isObject(value)) return null;
  const entries = Object.entries(value);
  return Object.fromEntries(
    entries.flatMap(([name, text]) => (typeof text === 'string' ? [[name, text]] : [])),
  );
}

function decodeTenure(value: unknown): TenureRecord | null {
  if (!isObject(value) || typeof value.version !== 'string') return null;
  const incarnation = typeof value.incarnation === 'string' ? value.incarnation : null;
  const crashLoop = value.crash_loop === true;
  const { standby_cluster: standbyCluster } = value;
  const replay = REPLAY_OBSTACLES.find((one) => one === value.replay);
  const streamObstacle = STREAM_OBSTACLES.find((one) => one === value.stream_obstacle);
  const promotionObstacle = PROMOTION_OBSTACLES.find((one) => one === value.promotion_obstacle);
  const [awaited, usableSlots] = [names(value.awaited), names(value.usable_slots)];
  const [missing, collations] = [names(value.missing), texts(value.collations)];
  const outdated = binariesOf(value.outdated);
  const { version, oldest_peer: oldestPeer } = value;
  const release = { version, ...(typeof oldestPeer === 'string' && { oldestPeer }) };
  const refusal = releaseRefusal(release);
  return {
    ...release,
    ...(refusal && { refusal }),
    incarnation,
    ...(typeof standbyCluster === 'boolean' && { standbyCluster }),
    ...(crashLoop && { crashLoop }),
    ...(value.takeover === true && { takeover: true }),
    ...(usableSlots && { usableSlots }),
    ...(missing && { missing }),
    ...(collations && { collations }),
    ...((value.slot_copy === 'waiting' || value.slot_copy === 'restarting') && {
      slotCopy: value.slot_copy,
    }),
    ...(replay && { replay }),
    ...(streamObstacle && { streamObstacle }),
    ...(promotionObstacle && { promotionObstacle }),
    ...(typeof value.unusable === 'string' && { unusable: value.unusable }),
    ...(awaited && { awaited }),
    ...(outdated && { outdated }),
    ...decodeDegradations(value),
    ...decodeDamage(value),
  };
}

function decodeDegradations(value: Tree): DegradationReport {
  const degradation = DEGRADATIONS.find((one) => one === value.degradation);
  const gaveWay = REASONS_TO_GIVE_WAY.find((one) => one === value.gave_way);
  const flapping = names(value.flapping);
  return {
    ...(degradation && { degradation }),
    ...(value.follows_role === true && { followsRole: true }),
    ...(gaveWay && { gaveWay }),
    ...(flapping && { flapping }),
  };
}

export function decodeTags(value: unknown): Tags {
  return parseTags(isObject(value) ? value : {});
}

function unescaped(text: string | undefined): string | undefined {
  return orElse(() => (text === undefined ? undefined : decodeURIComponent(text)), text);
}
