/** Matches findings against the operators' silences. Pure. */
import type { Silence } from '../core/model/health-lists.ts';
import type { Finding, TrackedFinding } from '../protocol/health.ts';
import { silencesInForce } from '../protocol/silences.ts';

/** Of the silences that cover the finding at `now` (epoch ms), the one that ends last. */
export function silenceOf(
  silences: readonly Silence[] | undefined,
  finding: Pick<Finding, 'id' | 'member' | 'subject'>,
  now: number,
): TrackedFinding['silenced'] {
  const [last] = silencesInForce(silences, now)
    .filter(
      ({ id, member = finding.member, subject = finding.subject }) =>
        id === finding.id && member === finding.member && subject === finding.subject,
    )
    .sort((a, b) => Date.parse(b.until) - Date.parse(a.until));
  return last && { reason: last.reason, until: last.until };
}
