/** Measures etcd endpoints for `tenurectl doctor`, on connections that no lease depends on. */

import type { Etcd3 } from 'etcd3';
import { attempt } from '../../base/attempt.ts';
import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { peerDates } from '../../base/net/certificates.ts';
import { bodyOf, exchange } from '../../base/net/http.ts';
import { staggered } from '../../base/staggered.ts';
import type { EtcdEndpointFacts, ValueOf } from '../../protocol/diagnostics.ts';
import { keysOf } from '../codec/keys.ts';
import { Endpoint, NO_NAMES, type Tls } from './endpoint.ts';
import type { EtcdOptions } from './endpoints.ts';
import { failureOf } from './failures.ts';
import { type FsyncSource, type FsyncTotals, recentFsyncMs } from './recent-fsync.ts';
import { resolveEtcd } from './srv.ts';
import { trialWrite } from './trial-write.ts';

const LIMIT_MS = 4000;
/** The measurements of all endpoints begin within this time. */
const SPREAD_MS = 1200;
const READS = 5;
/** No further read begins after this time. */
const SAMPLING_MS = 1000;
/** There is only one attempt, so it gets the longer time limits of a retry. */
const PATIENCE = 4;

type Part<K extends 'status' | 'metrics'> = ValueOf<EtcdEndpointFacts[K]>;

/**
 * Never rejects.
 * @param isPatient allows twice the time for a very slow disk. A daemon cannot, because `doctor` waits for its answer.
 */
export async function inspectEtcd(
  { urls: configured, srv, username, password = '', tls = {} }: EtcdOptions,
  { namespace, scope, clock }: { namespace: string; scope: string; clock: Clock },
  isPatient = true,
): Promise<EtcdEndpointFacts[]> {
  const storageMs = isPatient ? 2 * LIMIT_MS : LIMIT_MS;
  // The user may be restricted to this cluster's keys.
  const { leader: key, prefix } = keysOf(namespace, scope);
  const login = username ? { username, password } : null;
  let urls = configured;
  if (srv !== undefined) {
    try {
      urls = await resolveEtcd(srv, tls);
    } catch (error) {
      const unknown = { known: false, why: messageOf(error) } as const;
      if (urls.length === 0)
        return [{ url: srv.domain, readMs: unknown, status: unknown, metrics: unknown }];
    }
  }
  const inTurn = staggered(clock, SPREAD_MS / urls.length);
  return await Promise.all(
    urls.map((url) =>
      inTurn(async () => {
        const endpoint = new Endpoint(url, tls, login, clock, PATIENCE);
        const client = connect(endpoint, key);
        const write = async (): Promise<void> =>
          trialWrite(await client, deadline(storageMs / 2), prefix);
        const [readMs, status, metrics] = await Promise.all([
          attempt(
            clock,
            LIMIT_MS,
            'read',
            client.then((one) => medianReadMs(one, key, clock)),
          ),
          attempt(clock, LIMIT_MS, 'status', client.then(readStatus)),
          attempt(
            clock,
            storageMs,
            '/metrics',
            inspectStorage(endpoint.url, tls, { clock, write }),
          ),
        ]);
        endpoint.close();
        return { url: endpoint.url, readMs, status, metrics };
      }),
    ),
  );
}

const deadline = (ms = LIMIT_MS): { deadline: Date } => ({ deadline: new Date(Date.now() + ms) });

/** The first read opens the connection, which is not to count as latency. */
async function connect(endpoint: Endpoint, key: string): Promise<Etcd3> {
  const client = await endpoint.client(LIMIT_MS);
  try {
    await client.kv.range({ key: Buffer.from(key), serializable: true }, deadline());
    return client;
  } catch (error) {
    if (failureOf(error).kind !== 'noLogin') throw error;
    endpoint.renewLogin(client, false);
    return await endpoint.client(LIMIT_MS);
  }
}

async function medianReadMs(client: Etcd3, key: string, clock: Clock): Promise<number> {
  const end = clock.now() + SAMPLING_MS;
  const samples: number[] = [];
  do {
    const from = clock.now();
    await client.kv.range({ key: Buffer.from(key) }, deadline());
    samples.push(clock.now() - from);
  } while (samples.length < READS && clock.now() < end);
  return Math.round(samples.sort((a, b) => a - b)[Math.floor((samples.length - 1) / 2)] as number);
}

async function readStatus(client: Etcd3): Promise<Part<'status'>> {
  const [{ header, dbSize, errors }, { members }] = await Promise.all([
    client.maintenance.status(deadline()),
    client.cluster.memberList({}, deadline()),
  ]);
  return {
    memberId: header.member_id,
    members: members.filter(({ isLearner }) => !isLearner).length,
    sizeBytes: Number(dbSize),
    alarms: errors.flatMap((error) => /alarm:\s*(\w+)/.exec(error)?.[1] ?? []),
  };
}

async function inspectStorage(
  url: string,
  tls: Tls,
  trials: Omit<FsyncSource, 'readTotals'>,
): Promise<Part<'metrics'>> {
  const { fsyncs, ...others } = await readMetrics(url, tls);
  const readTotals = async (): Promise<FsyncTotals> => (await readMetrics(url, tls)).fsyncs;
  return { ...others, meanFsyncMs: await recentFsyncMs({ ...trials, readTotals }, fsyncs) };
}

type Metrics = Omit<Part<'metrics'>, 'meanFsyncMs'> & { readonly fsyncs: FsyncTotals };

/** Before etcd 3.6, only the metrics have the quota. */
async function readMetrics(url: string, tls: Tls): Promise<Metrics> {
  const question = {
    url: new URL(`${url}/metrics`),
    tls: { names: NO_NAMES, ...tls, insecure: false },
  };
  return await exchange(question, LIMIT_MS, async (response) => {
    const certificate = peerDates(response.socket);
    const text = await bodyOf(response);
    const metric = (name: string): number =>
      Number(new RegExp(`^etcd_${name} (\\S+)`, 'm').exec(text)?.[1]);
    const quotaBytes = metric('server_quota_backend_bytes');
    if (!Number.isFinite(quotaBytes))
      throw new Error(`/metrics does not report the quota (status ${response.statusCode})`);
    const fsyncs = {
      seconds: metric('disk_wal_fsync_duration_seconds_sum'),
      count: metric('disk_wal_fsync_duration_seconds_count'),
    };
    return { quotaBytes, fsyncs, certificate };
  });
}
