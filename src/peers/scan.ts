/** Has members scan their data and compare them with each other. */
import { messageOf } from '../base/errors.ts';
import { type ScanResult, scanResultSchema } from '../protocol/scan.ts';
import type { Answer } from './member-api.ts';
import { fieldsOf, lacksRoute, type MemberAddress, refusalOf } from './member-status.ts';

export const SCAN_PATH = 'api/db/scan';

/** `not scanned`: the member did not answer, or cannot scan. */
export type MemberScan = { readonly member: string } & (
  | ScanResult
  | { readonly outcome: 'not scanned'; readonly why: string }
);

/**
 * Scans one member after the other, because each scan reads all of them.
 * @param post sends a request to {@link SCAN_PATH}, and waits for its answer
 */
export async function* scanMembers(
  members: readonly MemberAddress[],
  post: (member: MemberAddress) => Promise<Answer>,
): AsyncGenerator<MemberScan> {
  for (const member of members) {
    const result = await post(member).then((answer) => resultOf(member, answer), messageOf);
    const scan =
      typeof result === 'string' ? { outcome: 'not scanned' as const, why: result } : result;
    yield { member: member.name, ...scan };
  }
}

function resultOf({ name }: MemberAddress, answer: Answer): ScanResult | string {
  if (lacksRoute(answer))
    return 'it cannot scan, because it runs Patroni or has not been updated yet';
  return scanResultSchema().safeParse(fieldsOf(answer.text)).data ?? refusalOf(name, answer);
}
