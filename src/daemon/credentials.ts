/** Holds the current certificates and passwords, and replaces them on a reload or when their files change. */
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
import { EtcdUrls } from './etcd-urls.ts';
import { type Access, accessOf, lacksPassword, memberFiles } from './member-access.ts';
import { renewalCheck } from './renewed-files.ts';

/** Timeout for the request to this daemon's own REST API. */
const SELF_CHECK_MS = 2000;

type Users = ReturnType<typeof postgresOptions>;

export interface CredentialsOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** The current local configuration. */
  readonly local: () => Config;
  readonly renewRest: (rest: NonNullable<TlsInForce['rest']>) => void;
  /** Rejects and keeps the previous credentials if etcd refuses the new ones. */
  readonly renewStore: (store: TlsInForce['store']) => Promise<void>;
  /** Resolves with false if the previous endpoints stay in use. */
  readonly useStoreUrls: (urls: readonly string[]) => Promise<boolean>;
  /** Rejects and keeps the previous credentials if PostgreSQL refuses the new ones. */
  readonly renewUsers: (users: Users) => Promise<void>;
}

export class Credentials {
  readonly #options: CredentialsOptions;
  readonly #checkStoreFiles: () => void;
  readonly #checkMemberFiles: () => void;
  readonly #storeUrls: EtcdUrls;
  #tls: TlsInForce;
  #access: Access;
  #storedPassword: string | undefined;

  /** @throws ConfigError a certificate or key cannot be used */
  constructor(options: CredentialsOptions) {
    const { clock, local } = options;
    this.#options = options;
    this.#tls = readTls(local());
    this.#access = accessOf(local(), this.#tls);
    this.#storeUrls = new EtcdUrls(this.#tls.store.urls, {
      clock,
      log: options.log,
      use: async (urls) => {
        const used = await options.useStoreUrls(urls);
        if (used) this.#tls = { ...this.#tls, store: { ...this.#tls.store, urls } };
        return used;
      },
    });
    this.#checkStoreFiles = renewalCheck({
      clock,
      files: () => {
        const { cacert, cert, key } = local().etcd3;
        return [cacert, cert, key].filter((file) => file !== undefined);
      },
      renew: async () => this.#renewStore(readTls(local())),
    });
    this.#checkMemberFiles = renewalCheck({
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

  get needsStoredPassword(): boolean {
    return lacksPassword(this.#options.local());
  }

  useStoredPassword(password: string): void {
    if (password === this.#storedPassword) return;
    this.#storedPassword = password;
    this.#access = accessOf(this.#options.local(), this.#tls, password);
  }

  /** Checks in the background for renewed files, after a request to etcd has failed. */
  checkEtcdFiles(): void {
    this.#checkStoreFiles();
  }

  /**
   * Warns about certificates that expire soon, and checks for renewed ones.
   * @returns a function that stops the checks
   */
  watch(): () => void {
    const { clock, local, log } = this.#options;
    return watchCertificateExpiry(
      clock,
      () => expiring(local(), this.#tls),
      log,
      () => {
        this.#checkMemberFiles();
        this.#checkStoreFiles();
      },
    );
  }

  /**
   * Applies the credentials of a reloaded configuration. Waits until etcd and PostgreSQL accept or refuse
   * them.
   */
  async reload(tls: TlsInForce, users: Users): Promise<void> {
    this.#renewRest(tls);
    await this.#renewStore(tls);
    this.#storeUrls.want(tls.store.urls);
    await this.#options
      .renewUsers(users)
      .catch((error: unknown) => this.#logRejected('postgresql.authentication.superuser', error));
  }

  /**
   * Connects to this daemon's REST API as another member would. Patroni's members do not verify each other,
   * so wrong certificates may have gone unnoticed. Never rejects.
   */
  async checkOwnTls(): Promise<void> {
    if (this.#tls.rest === null) return;
    const { local, log } = this.#options;
    try {
      const question = {
        url: new URL(apiUrl(local())),
        tls: this.#tls.peers,
        patienceMs: SELF_CHECK_MS,
      };
      await exchange(question, SELF_CHECK_MS, async () => undefined);
    } catch (error) {
      if (error instanceof TlsError)
        log(
          'warning',
          `TLS self-check failed: members with the same configuration cannot reach this REST API: ${error.message}`,
        );
    }
  }

  /** Replaces the REST API's server and client certificates for new connections. */
  #renewRest({ rest, peers }: TlsInForce): void {
    const before = this.#tls.rest;
    if (before !== null && rest !== null && !isDeepStrictEqual(before, rest)) {
      this.#options.renewRest(rest);
      this.#options.log('info', 'reloaded the certificates of the REST API');
    }
    this.#tls = { ...this.#tls, peers, rest };
    this.#access = accessOf(this.#options.local(), this.#tls, this.#storedPassword);
    void this.checkOwnTls();
  }

  #renewMembers(tls: TlsInForce): void {
    const { rest, peers } = this.#tls;
    const same = isDeepStrictEqual([rest, peers], [tls.rest, tls.peers]);
    if (!same) this.#renewRest(tls);
  }

  /** Replaces the certificates and the password for etcd. Never rejects. */
  async #renewStore({ store }: TlsInForce): Promise<void> {
    const identity = ({ tls, username, password }: TlsInForce['store']) => [
      tls,
      username,
      password,
    ];
    if (isDeepStrictEqual(identity(store), identity(this.#tls.store))) return;
    try {
      await this.#options.renewStore(store);
      this.#tls = { ...this.#tls, store: { ...store, urls: this.#tls.store.urls } };
      this.#options.log('info', 'reloaded the certificates and password for etcd');
    } catch (error) {
      this.#logRejected('etcd3', error);
    }
  }

  #logRejected(section: string, error: unknown): void {
    const why = messageOf(error);
    const text = `${section}: keeping the previous certificates and password: ${why}`;
    this.#options.log('error', text);
  }
}
