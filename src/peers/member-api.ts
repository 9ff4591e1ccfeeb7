/** The members' REST API, with the user, password and certificates of the configuration (C-3.6). */

import { messageOf } from '../base/errors.ts';
import { bodyOf, type Credentials, exchange, type PeerTls } from '../base/net/http.ts';
import { INVOKING_USER } from '../base/users/account.ts';
import type { Member } from '../core/model/model.ts';
import { CTL_USER_HEADER } from '../protocol/identity.ts';

export interface Access {
  /** @throws Error certificates cannot be read */
  readonly tls: PeerTls;
  readonly credentials: Credentials;
  /** Sent instead of `credentials`. */
  readonly token?: string | undefined;
}

export class HttpMemberApi implements MemberApi {
  readonly #access: Access;
  readonly #readLogin: (() => Promise<Credentials>) | undefined;
  #login: Promise<Credentials> | undefined;

  /** @param readLogin called once, if `access` has no login */
  constructor(access: Access, readLogin?: () => Promise<Credentials>) {
    this.#access = access;
    this.#readLogin = readLogin;
  }

  async send(...[member, method, path, timeoutMs, body]: Parameters<MemberApi['send']>) {
    const { apiUrl, name } = member;
    if (apiUrl === null || !URL.canParse(apiUrl))
      throw new Error(`${name} has no valid api_url in etcd`);
    const content = body === undefined ? '' : JSON.stringify(body);
    const { token } = this.#access;
    const login =
      token === undefined
        ? { credentials: await this.#credentials() }
        : { credentials: null, headers: { authorization: `Bearer ${token}` } };
    const headers = { ...login.headers, [CTL_USER_HEADER]: encodeURIComponent(INVOKING_USER) };
    const sent = { method, body: content, ...login, headers };
    const url = new URL(`/${path}`, apiUrl);
    const question = { url, tls: this.#tls(), sent };
    return await exchange(question, timeoutMs, async (response): Promise<Answer> => {
      const why = response.headers['tenure-why'];
      const text = await bodyOf(response);
      const more = typeof why === 'string' && !text.includes(why) ? why : '';
      return { status: response.statusCode ?? 0, text, why: more };
    });
  }

  async #credentials(): Promise<Credentials> {
    if (this.#access.credentials !== null) return this.#access.credentials;
    this.#login ??= this.#readLogin?.();
    return (await this.#login) ?? null;
  }

  #tls(): PeerTls {
    try {
      return this.#access.tls;
    } catch (error) {
      throw new Error(messageOf(error).replace(/\n\s*/g, ' '), { cause: error });
    }
  }
}

export interface Answer {
  readonly status: number;
  readonly text: string;
  /** The reason that Tenure adds to Patroni's text. Empty if the member runs Patroni. */
  readonly why: string;
}

/** The REST API of the members. */
export interface MemberApi {
  /**
   * @param path such as `restart`
   * @throws Error the request failed, or took longer than `timeoutMs`
   */
  send(
    member: Pick<Member, 'name' | 'apiUrl'>,
    method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE',
    path: string,
    timeoutMs: number,
    body?: Readonly<Record<string, unknown>>,
  ): Promise<Answer>;
}
