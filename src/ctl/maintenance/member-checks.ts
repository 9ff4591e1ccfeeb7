/** For the procedures that the daemons carry out: asks the members for their checks, and writes the record. */
import type { z } from 'zod';
import { messageOf } from '../../base/errors.ts';
import { byMembers } from '../../peers/config-checks.ts';
import { postAndWait } from '../../peers/long-request.ts';
import { fieldsOf, lacksRoute, refusalOf } from '../../peers/member-status.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { LiveMember } from '../../procedures/members.ts';
import type { Session } from '../../procedures/session.ts';
import { confirmed } from '../confirmed-writes.ts';
import { leaderFirst } from '../member-selection.ts';
import { sendToAny } from '../refusals.ts';

/** How long a member may be unresponsive while it runs its checks. */
const UNRESPONSIVE_MS = 30_000;

interface Question<Check> {
  readonly path: string;
  readonly body: Readonly<Record<string, unknown>>;
  readonly schema: z.ZodType<Check>;
  /** What to do about a member that lacks the route. */
  readonly remedy: string;
  /** The check of a member that cannot be asked. */
  readonly failed: (problem: string) => Check;
}

export async function askMembers<Check>(
  session: Session,
  members: readonly LiveMember[],
  { path, body, schema, remedy, failed }: Question<Check>,
): Promise<ReadonlyMap<string, Check>> {
  const ask = async (member: LiveMember): Promise<Check> => {
    const answer = await postAndWait(session, member, path, UNRESPONSIVE_MS, body).catch(messageOf);
    if (typeof answer === 'string') return failed(answer);
    if (lacksRoute(answer)) return failed(`it runs Patroni; ${remedy}`);
    return schema.safeParse(fieldsOf(answer.text)).data ?? failed(refusalOf('it', answer));
  };
  return new Map(
    await Promise.all(members.map(async (one) => [one.name, await ask(one)] as const)),
  );
}

/** Groups identical messages of several members. */
export function byText<Check>(
  checks: Iterable<readonly [string, Check]>,
  textsOf: (check: Check) => readonly string[],
): string[] {
  return byMembers(
    [...checks].flatMap(([name, check]) => textsOf(check).map((text) => [name, text] as const)),
  );
}

/** Writes through a member even with access to etcd, so that the role is checked and the request is audited. */
export async function writeRecord(
  session: Session,
  key: 'upgrade' | 'restore',
  write: { readonly record: object; readonly modRevision: number },
): Promise<void> {
  const candidates = leaderFirst(await session.store.read());
  const sent = sendToAny(session.members, candidates, 'PUT', `api/db/keys/${key}`, { ...write });
  const written = sent.then(({ name, answer }) => {
    if (answer.status === 200 || answer.status === 409) return true;
    throw new CtlError(refusalOf(name, answer));
  });
  // The next step follows from the record, whoever has changed it.
  await confirmed(session, written, 'tenurectl list', (view) =>
    (view[key]?.modRevision ?? 0) === write.modRevision ? undefined : true,
  );
}
