/** libpq's `sslmode=prefer`, which pg lacks, for an application that has not chosen whether to use TLS. */
import pg, { type ClientConfig } from 'pg';

/** pg_hba.conf has no rule for the connection. One may exist for the other kind. */
const NO_RULE = '28000';

/** Remembers whether one server takes TLS, so that most connections need only one attempt. */
export class PreferredTls {
  readonly #applies: boolean;
  #usesTls = true;

  constructor({ ssl, host }: ClientConfig) {
    this.#applies = ssl === undefined && !process.env.PGSSLMODE && !host?.startsWith('/');
  }

  /** The next connection tries TLS first. */
  reset(): void {
    this.#usesTls = true;
  }

  applyTo(config: ClientConfig): ClientConfig {
    return this.#applies && this.#usesTls
      ? { ...config, ssl: { rejectUnauthorized: false } }
      : config;
  }

  /** Runs `connect`, which must use `applyTo`. If the server refuses that kind of connection, runs it for the other kind. */
  async either<T>(connect: () => Promise<T>): Promise<T> {
    const usedTls = this.#usesTls;
    try {
      return await connect();
    } catch (first) {
      if (!this.#applies || !(hasNoTls(first) || hasNoRule(first))) throw first;
      this.#usesTls = !usedTls;
      return await connect().catch((second: unknown) => {
        this.#usesTls = usedTls;
        throw hasNoTls(second) || (hasNoRule(first) && hasNoRule(second)) ? first : second;
      });
    }
  }
}

const hasNoRule = (error: unknown): boolean =>
  error instanceof pg.DatabaseError && error.code === NO_RULE;

const hasNoTls = (error: unknown): boolean =>
  error instanceof Error && error.message.includes('does not support SSL');
