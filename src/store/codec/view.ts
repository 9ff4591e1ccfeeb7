/** Decodes the keys of one read into a {@link ClusterView}. It never throws, whatever the values are. */

import type {
  ClusterView,
  Handover,
  LeaderKey,
  Member,
  StatusKey,
} from '../../core/model/model.ts';
import type { KeyValue } from '../keyvalue.ts';
import {
  decodeConfig,
  decodeFailover,
  decodeFailsafe,
  decodeHistory,
  decodeInitialize,
  decodeStatus,
  decodeSync,
} from './codecs.ts';
import { DecodeCache, sameKeys } from './decode-cache.ts';
import { decodeDrained } from './drained-keys.ts';
import { decodeHealthLists } from './health-lists.ts';
import { deepFreeze } from './json.ts';
import { type Keys, memberName } from './keys.ts';
import { decodeMachines } from './machine-keys.ts';
import { decodeMember } from './members.ts';
import { Problems, type Report } from './problems.ts';
import { decodeProcedure } from './procedure-key.ts';
import { decodeRestore } from './restore-key.ts';
import { decodeTakeoverKeys } from './takeover-keys.ts';
import {
  decodeElected,
  decodeHandover,
  decodeReservations,
  decodeUnconfirmed,
} from './tenure-keys.ts';
import { decodeUpgrade } from './upgrade-key.ts';

/** Decoded values that are reused between views, because most keys do not change. */
export class ViewCache {
  readonly members = new DecodeCache<Member>();
  readonly config = new DecodeCache<ClusterView['config']>();
  readonly status = new DecodeCache<StatusKey>();
  readonly history = new DecodeCache<ClusterView['history']>();
  readonly timelines = new DecodeCache<ClusterView['timelines']>();
  readonly floor = new DecodeCache<ClusterView['floor']>();
  view: { readonly of: readonly KeyValue[]; readonly decoded: ClusterView } | null = null;
}

/** @param wentBack a warning about an etcd reset, which is added to `problems` */
export function decodeView(
  keys: Keys,
  revision: number,
  kvs: readonly KeyValue[],
  wentBack: string | null = null,
  before: ViewCache = new ViewCache(),
): ClusterView {
  const { view: last } = before;
  if (last !== null && wentBack === null && sameKeys(last.of, kvs)) {
    return last.decoded.revision === revision
      ? last.decoded
      : Object.freeze({ ...last.decoded, revision });
  }
  const found = new Map<string, KeyValue>();
  for (const kv of kvs) found.set(kv.key, kv);
  const problems = new Problems(keys.base);
  const at = (key: string): [KeyValue | undefined, Report] => [found.get(key), problems.about(key)];
  const [initialize, reportInitialize] = at(keys.initialize);
  const owner = found.get(keys.bootstrap)?.value ?? null;
  const demotion = decodeHandover(...at(keys.demotion));
  const upgrade = decodeUpgrade(...at(keys.upgrade));
  const restore = decodeRestore(...at(keys.restore));
  const decoded = deepFreeze({
    revision,
    initialize: decodeInitialize(initialize, owner, reportInitialize),
    leader: decodeLeader(...at(keys.leader)),
    members: decodeMembers(keys, kvs, problems, before.members),
    config:
      before.config.readOne(...at(keys.config), decodeConfig) ?? ({ kind: 'absent' } as const),
    status: decodeStatusOf(at(keys.status), at(keys.optime), before.status),
    history:
      before.history.readOne(...at(keys.history), ({ value }, report) =>
        decodeHistory(value, report),
      ) ?? null,
    failover: decodeFailover(...at(keys.failover)),
    sync: decodeSync(...at(keys.sync)),
    failsafe: decodeFailsafe(found.get(keys.failsafe)?.value, problems.about(keys.failsafe)),
    timelines: before.timelines.readOne(...at(keys.timeline), decodeReservations) ?? null,
    elected: decodeElected(...at(keys.elected)),
    handover: unlessSuperseded(
      decodeHandover(...at(keys.handover)),
      [keys.leader, keys.status, keys.history].map((key) => found.get(key)),
    ),
    floor: before.floor.readOne(...at(keys.floor), decodeHandover) ?? null,
    ...(demotion && { demotion }),
    unconfirmed: decodeUnconfirmed(...at(keys.unconfirmed)),
    ...decodeTakeoverKeys(keys, kvs, problems),
    ...decodeHealthLists(keys, at),
    ...decodeMachines(found.get(keys.machines)),
    ...decodeDrained(keys, kvs),
    ...decodeProcedure(...at(keys.procedure), found.get(keys.heartbeat)),
    ...(upgrade && { upgrade }),
    ...(restore && { restore }),
    // This must come last, after all decoders have reported.
    problems: [...(wentBack === null ? [] : [wentBack]), ...problems.lines()],
  });
  before.view = wentBack === null ? { of: kvs, decoded } : null;
  return decoded;
}

/**
 * A switchover marker is valid only until the next leader is elected. Patroni does not delete it when it acquires the
 * key, so the marker is ignored if any key that only a leader writes is newer.
 */
function unlessSuperseded(
  marker: Handover | null,
  leaders: readonly (KeyValue | undefined)[],
): Handover | null {
  const revision = marker?.modRevision ?? 0;
  return leaders.some((kv) => kv !== undefined && kv.modRevision > revision) ? null : marker;
}

/** With the legacy `optime/leader`, the result depends on two keys and is not cached. */
function decodeStatusOf(
  [status, reportStatus]: [KeyValue | undefined, Report],
  [optime, reportOptime]: [KeyValue | undefined, Report],
  before: DecodeCache<StatusKey>,
): StatusKey {
  const decode = (kv: KeyValue | undefined, report: Report): StatusKey => ({
    ...decodeStatus(kv?.value, optime?.value, report, reportOptime),
    ...(kv && { modRevision: kv.modRevision }),
  });
  if (optime !== undefined) return decode(status, reportStatus);
  return before.readOne(status, reportStatus, decode) ?? decode(undefined, reportStatus);
}

/** A leader key with an empty value still blocks every campaign, so it is not treated as absent (rule S4). */
export function decodeLeader(kv: KeyValue | undefined, report: Report): LeaderKey | null {
  if (!kv) return null;
  if (kv.value === '') report(kv.value, 'the name of a member; delete the key to free it');
  return {
    name: kv.value,
    leaseId: kv.leaseId,
    createRevision: kv.createRevision,
    modRevision: kv.modRevision,
  };
}

function decodeMembers(
  keys: Keys,
  kvs: readonly KeyValue[],
  problems: Problems,
  before: DecodeCache<Member>,
): Member[] {
  const members = before.read(
    kvs.filter(({ key }) => memberName(keys, key) !== null),
    (key) => problems.about(key),
    ({ key, value, leaseId, modRevision }, report) => {
      const name = key.slice(keys.members.length);
      return { ...decodeMember(value, report), name, leaseId, modRevision };
    },
  );
  return [...members].sort((one, other) => (one.name < other.name ? -1 : 1));
}
