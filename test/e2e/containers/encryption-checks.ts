/** What the encryption stage `required` means, for Compose and the chart. */
import pg from 'pg';
import { expect } from 'vitest';
import { sendRequest } from '../../../src/base/net/http.ts';
import { type ConnectOptions, query } from '../../support/lab/postgres.ts';

const ANSWER_MS = 10_000;

export interface Addresses {
  /** Logins with TLS. The first leads directly to the primary, or through HAProxy. */
  readonly postgres: readonly [ConnectOptions, ...ConnectOptions[]];
  readonly member: string;
  readonly etcd: string;
}

/** A request without a login or a client certificate. Resolves with the status, or with the error's code. */
function anonymously(protocol: string, host: string, port: number, path: string) {
  const options = { protocol, host, port, path, rejectUnauthorized: false };
  return sendRequest({ options, timeoutMs: ANSWER_MS }, async ({ statusCode }) => statusCode).catch(
    (error: NodeJS.ErrnoException) => error.code ?? error.message,
  );
}

export async function expectOnlyTls({ postgres, member, etcd }: Addresses): Promise<void> {
  for (const { host, port } of postgres) {
    // The lab's client sends statement_timeout, which PgBouncer would refuse first.
    const client = new pg.Client({ host, port, user: 'postgres', ssl: false });
    await expect(client.connect()).rejects.toThrow(/no encryption|SSL required/);
  }
  const sessions = await query(
    postgres[0],
    `SELECT DISTINCT backend_type, ssl FROM pg_stat_activity JOIN pg_stat_ssl USING (pid)
     WHERE client_addr IS NOT NULL ORDER BY 1`,
  );
  expect(sessions).toEqual([
    { backend_type: 'client backend', ssl: true },
    { backend_type: 'walsender', ssl: true },
  ]);

  expect(await anonymously('http:', member, 8008, '/health')).toBe(200);
  expect(await anonymously('http:', member, 8008, '/cluster')).toBe(403);
  expect(await anonymously('https:', member, 8008, '/cluster')).toBe(200);

  const rejected = /^ERR_SSL_.*CERTIFICATE|^ECONNRESET$|^EPIPE$/;
  expect(await anonymously('http:', etcd, 2379, '/version')).not.toBe(200);
  expect(await anonymously('http:', etcd, 2380, '/version')).toBe('ECONNREFUSED');
  expect(await anonymously('https:', etcd, 2379, '/version')).toMatch(rejected);
  expect(await anonymously('https:', etcd, 2382, '/version')).toMatch(rejected);
}
