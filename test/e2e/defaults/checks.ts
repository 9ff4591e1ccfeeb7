/** What must hold in a cluster whose operator has chosen nothing, however it was set up. Container tests use it too. */
import { expect } from 'vitest';
import { createCluster } from '../../../src/client/index.ts';
import { ask, query } from '../../support/lab/index.ts';
import type { ConnectOptions } from '../../support/lab/postgres.ts';

export interface Member {
  /** Every address at which the member's REST API answers, such as `http://127.0.0.1:8008`. */
  readonly apis: readonly string[];
  /** The superuser's login at PostgreSQL's own port. */
  readonly login: ConnectOptions;
}

export interface Way {
  readonly primary: Member;
  readonly standby: Member;
  /** The server ran before Tenure came, so it keeps its checksums and its pg_hba rules. */
  readonly keepsServer?: boolean;
  /** It admits clients of other machines by rules that Tenure ships. The check of plain text connects from this address. */
  readonly remote?: Pick<ConnectOptions, 'localAddress'>;
}

const PUBLISHED = ['change-me', 'change-me-1', 'change-me-2', 'change-me-3', 'change-me-4'];
const UNVERIFIED = { unverified: true };
const SOON = { timeout: 60_000, interval: 500 };
/** The age limit is 30 s, and a standby compares its position every `loop_wait`. */
const AFTER_AGE_LIMIT = { timeout: 75_000, interval: 1000 };

const values = async ({ login }: Member, sql: string): Promise<unknown[]> =>
  (await query(login, sql)).flatMap(Object.values);

export async function expectSafeDefaults(way: Way): Promise<void> {
  await expectWaitingCommits(way);
  await expectProtectedApi(way);
  if (!way.keepsServer) await expectNewServer(way);
  if (way.remote) await expectEncryption(way);
  await expectAgeLimit(way);
}

export async function expectWaitingCommits({ primary }: Way): Promise<void> {
  const states = () => values(primary, 'SELECT sync_state FROM pg_stat_replication');
  await expect.poll(states, SOON).toContain('quorum');
}

export async function expectProtectedApi({ primary, standby }: Way): Promise<void> {
  for (const api of primary.apis) {
    const check = await ask(`${api}/primary`, UNVERIFIED);
    expect([check.status, check.text]).toEqual([200, expect.not.stringContaining('usename')]);
    for (const path of ['/config', '/api/db/status', '/api/db/connections'])
      expect((await ask(api + path, UNVERIFIED)).status, `${api}${path}`).toBe(401);
    const change = await ask(`${api}/config`, {
      ...UNVERIFIED,
      method: 'PATCH',
      body: '{"ttl":41}',
    });
    expect([401, 403]).toContain(change.status);
  }
  // Wrong passwords use up the caller's requests for a while, so they go to the member that is only checked later.
  const [api] = standby.apis;
  for (const login of ['admin:change-me-4', `${standby.login.user ?? 'postgres'}:change-me-1`]) {
    const headers = { authorization: `Basic ${btoa(login)}` };
    expect((await ask(`${api}/config`, { ...UNVERIFIED, headers })).status).toBe(401);
  }
}

export async function expectNewServer({ primary, standby }: Way): Promise<void> {
  for (const member of [primary, standby]) {
    expect(await values(member, 'SHOW data_checksums')).toEqual(['on']);
    const trusted = "SELECT type FROM pg_hba_file_rules WHERE auth_method = 'trust'";
    expect(await values(member, trusted)).toEqual([]);
  }
  for (const user of [primary.login.user ?? 'postgres', 'replicator', 'rewinder'])
    for (const password of PUBLISHED)
      await expect(query({ ...primary.login, user, password }, 'SELECT')).rejects.toThrow(
        'password authentication failed',
      );
}

export async function expectEncryption({ primary, remote }: Way): Promise<void> {
  const plain = query({ ...primary.login, ...remote, ssl: false }, 'SELECT');
  await expect(plain).rejects.toThrow(/no pg_hba.conf entry.*(no encryption|SSL off)/);
  const streams = 'SELECT DISTINCT ssl FROM pg_stat_ssl JOIN pg_stat_replication USING (pid)';
  expect(await values(primary, streams)).toEqual([true]);
}

/** A standby that stops replaying loses the reads of load balancers and of the client library, though it lacks few bytes. */
export async function expectAgeLimit({ primary, standby }: Way): Promise<void> {
  const { user = 'postgres', password, ssl } = primary.login;
  const hosts = [primary, standby].map(({ login }) => `${login.host}:${login.port}`);
  const pool = createCluster({ hosts, user, password, ssl, database: 'postgres' });
  const takesReads = async (): Promise<unknown[]> => [
    (await ask(`${standby.apis[0]}/replica`, UNVERIFIED)).status,
    (await pool.read('SELECT pg_is_in_recovery() AS standby')).rows[0]?.standby,
  ];
  try {
    await expect.poll(takesReads, SOON).toEqual([200, true]);
    await values(standby, 'SELECT pg_wal_replay_pause()');
    await values(primary, "SELECT pg_logical_emit_message(true, 'test', 'a commit')");
    await expect.poll(takesReads, AFTER_AGE_LIMIT).toEqual([503, false]);
  } finally {
    await values(standby, 'SELECT pg_wal_replay_resume()');
    await pool.close();
  }
}
