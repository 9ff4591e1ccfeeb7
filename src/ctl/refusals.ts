/** Sends a request that any member can serve, and explains a refusal. */
import { messageOf } from '../base/errors.ts';
import type { Answer, MemberApi } from '../peers/member-api.ts';
import { lacksRoute, type MemberAddress, refusalOf } from '../peers/member-status.ts';
import { CtlError, Unconfirmed } from '../procedures/errors.ts';
import { WRITE_UNCONFIRMED } from '../protocol/problem-texts.ts';

/** A member asks etcd for up to its retry_timeout before it answers. */
const ANSWER_MS = 15_000;
const NOT_SENT = /ECONNREFUSED|EHOSTUNREACH|ENOTFOUND|certificate|no valid api_url/;

export function isUnconfirmed({ why }: Answer): boolean {
  return why.includes(WRITE_UNCONFIRMED);
}

export interface Sent {
  readonly name: string;
  readonly answer: Answer;
  /** A member that was asked before may have carried out the request. */
  readonly repeated: boolean;
}

/**
 * Skips members that are down, lack the route or cannot reach etcd. The request must be safe to repeat.
 * @throws CtlError no member is left
 */
export async function sendToAny(
  members: MemberApi,
  candidates: readonly MemberAddress[],
  method: Parameters<MemberApi['send']>[1],
  path: string,
  body?: Readonly<Record<string, unknown>>,
): Promise<Sent> {
  const failures: string[] = [];
  let repeated = false;
  for (const member of candidates) {
    const { name } = member;
    const answer = await members.send(member, method, path, ANSWER_MS, body).catch(messageOf);
    if (typeof answer === 'string') failures.push(`${name}: ${answer}`);
    else if (lacksRoute(answer)) failures.push(`${name} runs Patroni`);
    else if (answer.status === 503) failures.push(refusalOf(name, answer));
    else return { name, answer, repeated };
    repeated ||=
      method !== 'GET' &&
      (typeof answer === 'string' ? !NOT_SENT.test(answer) : answer.status === 503);
  }
  throw new (repeated ? Unconfirmed : CtlError)(
    failures.length === 0
      ? 'the cluster has no running member'
      : `no member completed the request: ${failures.join('; ')}`,
  );
}
