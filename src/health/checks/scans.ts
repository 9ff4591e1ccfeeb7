/** A member whose data have not been scanned for long, so that damage there would go unnoticed. */
import { durationText } from '../../base/time-left.ts';
import type { ScanHistory } from '../../protocol/damage.ts';
import { type Facts, type Results, step } from '../facts.ts';
import { tenurectl } from '../remedies.ts';

/** A restart or a failover makes one scan fail. */
const FAILURES = 3;
/** The members of a large cluster may wait days for their turn. */
const OVERDUE_SECONDS = 7 * 86_400;

export function* unscanned(facts: Facts, member: string, scans: ScanHistory | undefined): Results {
  if (scans === undefined) return;
  const { failures, why, overdueSeconds } = scans;
  if (failures < FAILURES && overdueSeconds < OVERDUE_SECONDS) return;
  yield {
    id: 'data.not-scanned',
    severity: 'warning',
    member,
    problem:
      failures > 0
        ? `${failures === 1 ? 'The last scan' : `The last ${failures} scans`} of ${member} failed: ${why}.`
        : `The weekly scan of ${member} has been due for ${durationText(overdueSeconds)}.`,
    impact: 'Damage to its data may go unnoticed until a query reads it.',
    remedy: [step('Remove any cause, and scan it now', tenurectl(facts, 'scan', [member]))],
  };
}
