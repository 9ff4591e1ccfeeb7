/**
 * Judges an interrupted recovery again before it is continued. Until the promotion is requested, the lost machines may
 * have gone on, and the other site may have returned or been promoted. Pure.
 */
import { NAMESPACE } from '../../../machines/cluster.ts';
import { keysOf } from '../../../store/codec/keys.ts';
import type { RecoverOptions } from '../arguments.ts';
import { asStandbySite } from './new-keys.ts';
import { type Evidence, evidenceRefusals } from './plan-text.ts';
import type { RecoveryRecord } from './record.ts';

/** After this time, the operator confirms the recovery again. */
const ORDER_MS = 3_600_000;

export const hasExpired = ({ notice }: RecoveryRecord, now: number): boolean =>
  now - notice.time > ORDER_MS;

export interface Continuation {
  /** A changed record begins again with the first step. */
  readonly record: RecoveryRecord;
  /** What has changed since the plan. */
  readonly change: string | null;
  readonly problems: readonly string[];
}

export function continuationOf(
  scope: string,
  record: RecoveryRecord,
  { data, archive, otherSite }: Pick<Evidence, 'data' | 'archive' | 'otherSite'>,
  options: Pick<RecoverOptions, 'ignoreArchive' | 'ignoreOtherSite'>,
): Continuation {
  if (otherSite?.kind === 'replaced') {
    const key = keysOf(NAMESPACE, scope).config;
    const config = JSON.stringify(asStandbySite(JSON.parse(record.values[key] ?? '{}')));
    const values = { ...record.values, [key]: config };
    return {
      record: { ...record, values, isStandbyCluster: true, replaysArchive: false, done: 0 },
      change: `The site ${otherSite.name} ${otherSite.why}. ${scope} now comes back as a standby site, and keeps its data until you run tenurectl rejoin-site.`,
      problems: [],
    };
  }
  const later = archive?.commit && archive.commit.lsn > (record.commit?.lsn ?? 0) ? archive : null;
  const commit = later?.commit ?? record.commit;
  const own = { name: record.hold.by };
  const verdict = { holdsAll: record.holdsAll ? 'yes' : 'unknown' } as const;
  const problems = evidenceRefusals({ own, data, archive, otherSite, commit, verdict }, options);
  if (later === null) return { record, change: null, problems };
  const histories = { ...record.histories, ...later.histories };
  return {
    record: { ...record, commit, histories, replaysArchive: true, done: 0 },
    change: `The archive now has commits up to ${commit?.time}. ${own.name} replays them too.`,
    problems,
  };
}
