/** Names and values of `tenure/votes/<name>` and `tenure/takeovers/<timeline>`. */
import { isObject } from '../../base/objects.ts';
import { parseJson } from '../../core/model/input-limits.ts';
import type { ClusterView } from '../../core/model/model.ts';
import { lagOf, REPLAY_OBSTACLES, type ReplayLag } from '../../core/model/replay-obstacle.ts';
import type { RecentTakeover, Vote } from '../../core/model/takeover.ts';
import type { KeyValue } from '../keyvalue.ts';
import { compactJson, isPosition, isTimeline, isWhole } from './json.ts';
import type { Keys } from './keys.ts';
import type { Problems, Report } from './problems.ts';

export function voteKey({ base }: Keys, name: string): string {
  return `${base}/tenure/votes/${name}`;
}

export function takeoverKey({ base }: Keys, timeline: number | ''): string {
  return `${base}/tenure/takeovers/${timeline}`;
}

export function encodeVote(
  vote: Pick<Vote, 'leaderRevision' | 'lsn' | 'priority' | 'replay'>,
): string {
  const { leaderRevision, lsn, priority, replay } = vote;
  return compactJson({ leader_revision: leaderRevision, lsn, priority, replay });
}

export function encodeTakeover(from: string, to: string, windowMs: number): string {
  return compactJson({ from, to, window_ms: Math.ceil(windowMs) });
}

/** Invalid keys are reported and left out. */
export function decodeTakeoverKeys(
  keys: Keys,
  kvs: readonly KeyValue[],
  problems: Problems,
): Pick<ClusterView, 'votes' | 'takeovers'> {
  const below = <T>(
    prefix: string,
    decode: (id: string, kv: KeyValue, report: Report) => T[],
  ): T[] =>
    kvs
      .filter(({ key }) => key.startsWith(prefix))
      .flatMap((kv) => decode(kv.key.slice(prefix.length), kv, problems.about(kv.key)));
  const votes = below(voteKey(keys, ''), decodeVote);
  const takeovers = below(takeoverKey(keys, ''), decodeTakeover);
  return { ...(votes.length > 0 && { votes }), ...(takeovers.length > 0 && { takeovers }) };
}

function decodeVote(
  name: string,
  { value, leaseId, modRevision }: KeyValue,
  report: Report,
): Vote[] {
  const parsed = parseJson(value);
  const {
    leader_revision: leaderRevision,
    lsn,
    priority,
    replay: lag,
  } = isObject(parsed) ? parsed : {};
  const replay = decodeLag(lag);
  if (isWhole(leaderRevision) && (lsn === null || isPosition(lsn)) && typeof priority === 'number')
    return [
      { name, leaderRevision, lsn, priority, ...(replay && { replay }), leaseId, modRevision },
    ];
  report(value, '{"leader_revision","lsn","priority"}');
  return [];
}

/** It only orders the candidates, so an unreadable value is no reason to drop the vote. */
function decodeLag(value: unknown): ReplayLag | undefined {
  if (!isObject(value) || !isPosition(value.bytes)) return undefined;
  return lagOf(value.bytes, REPLAY_OBSTACLES.find((one) => one === value.obstacle) ?? null);
}

function decodeTakeover(
  id: string,
  { value, modRevision }: KeyValue,
  report: Report,
): RecentTakeover[] {
  const parsed = parseJson(value);
  const timeline = Number(id);
  const { from, window_ms: afterMs } = isObject(parsed) ? parsed : {};
  if (typeof from === 'string' && isTimeline(timeline))
    return [{ timeline, from, ...(isWhole(afterMs) && { expiry: { afterMs, modRevision } }) }];
  report(value, '{"from","to"} under the number of a timeline');
  return [];
}
