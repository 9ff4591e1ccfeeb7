/** The certificates and passwords in force, and how others take their place: by a reload, or renewed on disk. */
import { isDeepStrictEqual } from 'node:util';
import type { Clock } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import type { Log } from '../base/log/log.ts';
import { exchange } from '../base/net/http.ts';
import { TlsError } from '../base/net/tls.ts';
import {
  apiUrl,
  type Config,
  expiring,
  type postgresOptions,
  readTls,
  type TlsInForce,
} from '../config/index.ts';
import { watchCertificateExpiry } from './cert-expiry.ts';
import { type Access, accessOf, memberFiles } from './member-access.ts';
import { RenewedFiles } from './renewed-files.ts';

/** For an answer of our own, ms. */
const SELF_CHECK_MS = 2000;

type Users = ReturnType<typeof postgresOptions>;

export interface CredentialsOptions {
  readonly clock: Clock;
  readonly say: Log;
  /** The local file in force. */
  readonly local: () => Config;
  readonly renewRest: (rest: NonNullable<TlsInForce['rest']>) => void;
  /** Rejects, and keeps the former ones, where etcd does not take them. */
  readonly renewStore: (store: TlsInForce['store']) => Promise<void>;
  /** The same for PostgreSQL. */
  readonly renewUsers: (users: Users) => Promise<void>;
}

export class Credentials {
  readonly #options: CredentialsOptions;
  readonly #storeFiles: RenewedFiles;
  readonly #memberFiles: RenewedFiles;
  #tls: TlsInForce;
  #access: Access;

  /** @throws ConfigError a certificate or key cannot be used */
  constructor(options: CredentialsOptions) {
    const { clock, local } = options;
    this.#options = options;
    this.#tls = readTls(local());
    this.#access = accessOf(local(), this.#tls);
    this.#storeFiles = new RenewedFiles({
      clock,
      files: () => {
        const { cacert, cert, key } = local().etcd3;
        return [cacert, cert, key].filter((file) => file !== undefined);
      },
      renew: async () => this.#renewStore(readTls(local())),
    });
    this.#memberFiles = new RenewedFiles({
      clock,
      files: () => memberFiles(local()),
      renew: async () => this.#renewMembers(readTls(local())),
    });
  }

  get tls(): TlsInForce {
    return this.#tls;
  }

  get access(): Access {
    return this.#access;
  }

  /** etcd has not answered: perhaps there are newer files. Returns at once. */
  suspectStore(): void {
    this.#storeFiles.suspect();
  }

  /**
   * Warns of certificates that end soon, and looks for renewed ones.
   * @returns what ends that
   */
  watch(): () => void {
    const { clock, local, say } = this.#options;
    return watchCertificateExpiry(
      clock,
      () => expiring(local(), this.#tls),
      say,
      () => {
        this.#memberFiles.suspect();
        this.#storeFiles.suspect();
      },
    );
  }

  /** What a local file that has been read again names. Waits for etcd and PostgreSQL to take or refuse it. */
  async reload(tls: TlsInForce, users: Users): Promise<void> {
    this.#renewRest(tls);
    await this.#renewStore(tls);
    await this.#options
      .renewUsers(users)
      .catch((error: unknown) => this.#kept('postgresql.authentication.superuser', error));
  }

  /**
   * As another member with the same configuration would: Patroni's members do not verify each other, so
   * certificates may have been wrong for years. Never rejects.
   */
  async checkOwnTls(): Promise<void> {
    if (this.#tls.rest === null) return;
    const { local, say } = this.#options;
    try {
      const question = {
        url: new URL(apiUrl(local())),
        tls: this.#tls.peers,
        patienceMs: SELF_CHECK_MS,
      };
      await exchange(question, SELF_CHECK_MS, async () => undefined);
    } catch (error) {
      if (error instanceof TlsError)
        say(
          'warning',
          `TLS self-check failed: members with the same configuration cannot reach this REST API: ${error.message}`,
        );
    }
  }

  /** The certificates of the REST API and what other members are shown, from the next connection on. */
  #renewRest({ rest, peers }: TlsInForce): void {
    const before = this.#tls.rest;
    if (before !== null && rest !== null && !isDeepStrictEqual(before, rest)) {
      this.#options.renewRest(rest);
      this.#options.say('info', 'reloaded the certificates of the REST API');
    }
    this.#tls = { ...this.#tls, peers, rest };
    this.#access = accessOf(this.#options.local(), this.#tls);
    void this.checkOwnTls();
  }

  #renewMembers(tls: TlsInForce): void {
    const { rest, peers } = this.#tls;
    const same = isDeepStrictEqual([rest, peers], [tls.rest, tls.peers]);
    if (!same) this.#renewRest(tls);
  }

  /** Certificates and password towards etcd. Never rejects. */
  async #renewStore({ store }: TlsInForce): Promise<void> {
    const identity = ({ tls, username, password }: TlsInForce['store']) => [
      tls,
      username,
      password,
    ];
    if (isDeepStrictEqual(identity(store), identity(this.#tls.store))) return;
    try {
      await this.#options.renewStore(store);
      this.#tls = { ...this.#tls, store };
      this.#options.say('info', 'reloaded the certificates and password for etcd');
    } catch (error) {
      this.#kept('etcd3', error);
    }
  }

  /** Says that what worked goes on, because what is new does not. */
  #kept(section: string, error: unknown): void {
    const why = messageOf(error);
    const text = `${section}: keeping the previous certificates and password: ${why}`;
    this.#options.say('error', text);
  }
}
