/** Decides whether this member is scanned now, apart from its weekly scan, and what the result proves. Pure. */
import type { DamagedPlace } from '../../core/model/damage.ts';
import type { ClusterView } from '../../core/model/model.ts';
import type { ScanResult } from '../../protocol/scan.ts';
import type { DamageRecord } from './record.ts';

export interface DueScan {
  readonly pace: 'limited' | 'full';
  readonly why: string;
}

export interface ScanFacts {
  readonly record: DamageRecord;
  /** The member has been cloned since its damage was found. */
  readonly isReplaced: boolean;
  /** The latest check has found none of the recorded places damaged. */
  readonly looksSound: boolean;
  /** No copy is sound, and no scan has listed the damaged tables yet. */
  readonly needsList: boolean;
  /** The damaged members that wait for this leader to pass a scan. */
  readonly waiting: readonly string[];
}

export function dueScan({
  record,
  isReplaced,
  looksSound,
  needsList,
  waiting,
}: ScanFacts): DueScan | null {
  if (record.damage === undefined) {
    if (record.suspicion !== undefined) return record.suspicion;
    if (waiting.length === 0) return null;
    return { pace: 'limited', why: `${waiting.join(', ')} will be cloned from this member` };
  }
  // A new copy has no clients to disturb.
  if (isReplaced) return { pace: 'full', why: 'the new copy replaces damaged data' };
  if (looksSound) return { pace: 'limited', why: 'the damaged places are sound or unused now' };
  return needsList
    ? { pace: 'limited', why: 'no copy is sound, so all damaged tables must be known' }
    : null;
}

/**
 * Whether a scan that has passed shows that the recorded damage is gone. A lost write or a lost end may show only beside
 * another copy, so a scan without a comparison does not end such damage, unless the cluster has no other member.
 */
export function endsDamage(
  places: readonly DamagedPlace[],
  { comparedWith }: Pick<ScanResult, 'comparedWith'>,
  cluster: Pick<ClusterView, 'expected'> | null,
): boolean {
  const needsPeer = places.some(({ kind }) => kind === 'differs' || kind === 'short-file');
  return !needsPeer || comparedWith.length > 0 || cluster?.expected?.members.length === 1;
}
