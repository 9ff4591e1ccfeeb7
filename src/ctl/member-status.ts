/** Fetches the status of a member from `GET /patroni`. */

import { messageOf } from '../base/errors.ts';
import type { Member } from '../core/model/model.ts';
import type { Session } from './session.ts';

/** For an answer that a member has at hand, ms. */
export const ANSWER_MS = 5000;

/** What is used of `GET /patroni` (C-3.3). */
export interface State {
  readonly state?: string;
  readonly role?: string;
  readonly postmaster_start_time?: string;
  readonly server_version?: number;
  readonly patroni?: { readonly version?: string };
  readonly tenure?: {
    readonly version?: string;
    readonly rule?: string | null;
    readonly why?: string | null;
    readonly job?: Job | null;
  };
}

export interface Job {
  readonly kind?: string;
  readonly phase?: string;
  readonly outcome?: { readonly ok: boolean; readonly why: string } | null;
}

/** What the member says of itself; a text: why it does not. */
export async function stateOf({ members }: Session, member: Member): Promise<State | string> {
  try {
    const { text } = await members.send(member, 'GET', 'patroni', ANSWER_MS);
    const said: unknown = JSON.parse(text);
    return typeof said === 'object' && said !== null ? said : 'the response is not a JSON object';
  } catch (error) {
    return error instanceof SyntaxError ? 'the response is not JSON' : messageOf(error);
  }
}
