/** `token create`, `list` and `revoke`. They use the REST API, so that they are authenticated and audited. */
import { messageOf } from '../../base/errors.ts';
import { pollUntil } from '../../base/wait.ts';
import {
  ANSWER_MS,
  clusterStatusOf,
  fieldsOf,
  lacksRoute,
  type MemberAddress,
  refusalOf,
} from '../../peers/member-status.ts';
import { CtlError, Unconfirmed } from '../../procedures/errors.ts';
import type { Session } from '../../procedures/session.ts';
import {
  newTokenSchema,
  TOKEN_NAME,
  TOKEN_NAME_RULE,
  tokenListSchema,
} from '../../protocol/tokens.ts';
import { type Format, printRows } from '../formats.ts';
import { listMembers } from '../member-list.ts';
import { sendToAny } from '../refusals.ts';

const PATH = 'api/db/tokens';
/** How long a member may take to see a change in etcd. */
const APPLY_MS = 5000;
const POLL_MS = 100;

/** Only the token goes to standard output, so that a script can capture it. */
export async function create(session: Session, name: string, role: string): Promise<void> {
  const { terminal } = session;
  checkName(name);
  const members = await leaderFirst(session);
  const lost = `etcd may have stored the token, which cannot be shown; run tenurectl token revoke ${name}, and create it again`;
  const sent = await sendToAny(session.members, members, 'POST', PATH, { name, role }).catch(
    withAdvice(lost),
  );
  if (sent.repeated && sent.answer.status === 409)
    throw new CtlError(`${refusalOf(sent.name, sent.answer)}; ${lost}`);
  const { data } = newTokenSchema().safeParse(fieldsOf(sent.answer.text));
  if (data === undefined) throw new CtlError(refusalOf(sent.name, sent.answer));
  terminal.say(data.token);
  const states = await statesOn(session, members, name, 'accepts');
  for (const { member, state, why } of states)
    if (state === 'unknown' || state === 'unsupported')
      terminal.warn(`Warning: ${member} may not accept the token: ${why}`);
  terminal.warn(`Created token "${name}" with the role ${role}. It cannot be shown again.`);
  const late = states.filter(({ state }) => state === 'rejects').map(({ member }) => member);
  if (late.length > 0)
    throw new CtlError(
      `token "${name}" is stored, but is not accepted by ${late.join(', ')} yet; check the connection to etcd there`,
    );
}

export async function list(session: Session, format: Format): Promise<void> {
  const { name, answer } = await sendToAny(
    session.members,
    await leaderFirst(session),
    'GET',
    PATH,
  );
  const { data } = tokenListSchema().safeParse(fieldsOf(answer.text));
  if (data === undefined) throw new CtlError(refusalOf(name, answer));
  printRows(
    session.terminal,
    format,
    ['Name', 'Role', 'Created', 'Created by'].map((title) => ({ title })),
    data.tokens.map((token) => [token.name, token.role, token.createdAt, token.createdBy]),
  );
}

/** Checks the members even if etcd no longer has the token, so that a second run verifies the first. */
export async function revoke(session: Session, name: string): Promise<void> {
  const { terminal } = session;
  checkName(name);
  const listed = await leaderFirst(session);
  // A member that is cut off from etcd has no member key, but still accepts the token.
  const statuses = await Promise.all(listed.map((member) => clusterStatusOf(session, member)));
  const known = [...statuses.flatMap((status) => status?.members ?? []), ...listed];
  const members = [...new Map(known.map((member) => [member.name, member])).values()];
  const sent = await sendToAny(session.members, listed, 'DELETE', `${PATH}/${name}`).catch(
    withAdvice('etcd may have removed the token; run this command again'),
  );
  const { name: asked, answer, repeated } = sent;
  if (answer.status !== 200 && answer.status !== 404) throw new CtlError(refusalOf(asked, answer));
  const { own = false } = fieldsOf<{ own: boolean }>(answer.text);
  const states = await statesOn(session, members, name, 'rejects', own);
  for (const { member, state, why } of states)
    if (state === 'unknown')
      terminal.warn(`Warning: ${member} may accept the token until it next reads etcd: ${why}`);
  const stale = states.filter(({ state }) => state === 'accepts').map(({ member }) => member);
  if (stale.length > 0)
    throw new CtlError(
      `token "${name}" is removed from etcd, but is still accepted by ${stale.join(', ')}; restore the connection to etcd or stop the daemon there`,
    );
  if (answer.status === 404 && !repeated) throw new CtlError(`there is no token named "${name}"`);
  terminal.say(
    answer.status === 404 ? `There is no token "${name}" now` : `Revoked token "${name}"`,
  );
}

function withAdvice(advice: string): (error: unknown) => never {
  return (cause) => {
    throw cause instanceof Unconfirmed
      ? new CtlError(`${cause.message}; ${advice}`, { cause })
      : cause;
  };
}

function checkName(name: string): void {
  // A secret given in place of the name must not reach a URL, and through it the audit log.
  if (/^tenure_[\w-]{43}$/.test(name))
    throw new CtlError('give the name of the token, not the token; see tenurectl token list');
  if (!TOKEN_NAME.test(name)) throw new CtlError(TOKEN_NAME_RULE);
}

async function leaderFirst(session: Session): Promise<readonly MemberAddress[]> {
  const { members, leader, caveat } = await listMembers(session);
  if (caveat !== null) session.terminal.warn(`Warning: ${caveat}`);
  const rank = ({ name }: MemberAddress): number => Number(name !== leader?.name);
  return members.toSorted((one, other) => rank(one) - rank(other));
}

interface MemberState {
  readonly member: string;
  readonly state: 'accepts' | 'rejects' | 'unsupported' | 'unknown';
  readonly why?: string;
}

/**
 * Waits until each member has the `wanted` state, or cannot tell.
 * @param own tenurectl logs in with this very token, so a refusal shows that it is revoked
 */
function statesOn(
  { members: api, clock }: Session,
  members: readonly MemberAddress[],
  token: string,
  wanted: 'accepts' | 'rejects',
  own = false,
): Promise<MemberState[]> {
  const ask = async (address: MemberAddress): Promise<MemberState> => {
    const member = address.name;
    const answer = await api.send(address, 'GET', PATH, ANSWER_MS).catch(messageOf);
    if (typeof answer === 'string') return { member, state: 'unknown', why: answer };
    if (own && answer.status === 401) return { member, state: 'rejects' };
    if (lacksRoute(answer)) return { member, state: 'unsupported', why: 'it runs Patroni' };
    const { data } = tokenListSchema().safeParse(fieldsOf(answer.text));
    if (data === undefined) return { member, state: 'unknown', why: refusalOf('it', answer) };
    return {
      member,
      state: data.tokens.some(({ name }) => name === token) ? 'accepts' : 'rejects',
    };
  };
  const times = { everyMs: POLL_MS, limitMs: APPLY_MS };
  const pending = wanted === 'accepts' ? 'rejects' : 'accepts';
  return Promise.all(
    members.map((one) =>
      pollUntil(
        clock,
        times,
        () => ask(one),
        ({ state }) => state !== pending,
      ),
    ),
  );
}
