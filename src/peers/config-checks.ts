/** Asks the members whether a change of `/config` works on their machines. */
import { isDeepStrictEqual } from 'node:util';
import { messageOf } from '../base/errors.ts';
import { valueAt } from '../base/objects.ts';
import type { Member } from '../core/model/model.ts';
import {
  type ConfigChange,
  type ConfigCheck,
  configCheckSchema,
} from '../protocol/config-check.ts';
import type { MemberApi } from './member-api.ts';
import { fieldsOf, refusalOf } from './member-status.ts';

/** By member. A string is the reason why the member made no check. */
export type MemberChecks = ReadonlyMap<string, ConfigCheck | string>;

const PATRONI = 'it runs Patroni';

export function changes({ before, after }: ConfigChange, ...path: readonly string[]): boolean {
  return !isDeepStrictEqual(valueAt(before, path), valueAt(after, path));
}

/** The keys under `tenure` whose effect depends on a member's machine or its own file. */
const CHECKED_KEYS = [
  'backup',
  'client_networks',
  'log_connections',
  'spread_reads',
  'reads_on_primary',
  'maximum_lag_on_reads',
];

/** Other changes, such as a pause, must not wait for a member that is down. */
export function dependsOnMachines(change: ConfigChange): boolean {
  return (
    change.without !== undefined ||
    changes(change, 'postgresql') ||
    CHECKED_KEYS.some((key) => changes(change, 'tenure', key))
  );
}

export async function checkOn(
  api: MemberApi,
  member: Member,
  change: ConfigChange,
  timeoutMs: number,
): Promise<ConfigCheck | string> {
  if (member.tenure === null) return PATRONI;
  const answer = await api
    .send(member, 'POST', 'api/db/config/check', timeoutMs, change)
    .catch(messageOf);
  if (typeof answer === 'string') return answer;
  return configCheckSchema().safeParse(fieldsOf(answer.text)).data ?? refusalOf('it', answer);
}

/** Each text once, after the names of the members that it applies to. */
export function byMembers(texts: readonly (readonly [member: string, text: string])[]): string[] {
  const names = new Map<string, string[]>();
  for (const [member, text] of texts) names.set(text, [...(names.get(text) ?? []), member]);
  return [...names].map(([text, members]) => `${members.join(', ')}: ${text}`);
}

export function findingsOf(
  checks: MemberChecks,
  kind: 'problems' | 'rejected' | 'warnings',
): string[] {
  return byMembers(
    [...checks].flatMap(([member, check]) => {
      if (typeof check !== 'string') return check[kind].map((text) => [member, text] as const);
      // A mixed cluster is not an error, and the report after the write names its Patroni members.
      return kind === 'warnings' && check !== PATRONI
        ? [[member, `the change was not checked there: ${check}`] as const]
        : [];
    }),
  );
}
