/** The body of `POST /api/db/diagnostics`, for the OpenAPI document and for `tenurectl doctor`. */
import * as z from 'zod';
import type {
  Diagnostics,
  EtcdEndpointFacts,
  HbaFacts,
  LoginAttempt,
  MemberPolicy,
  Validity,
} from '../core/model/diagnostics.ts';
import type { Known } from '../core/model/known.ts';

const names = (): z.ZodType<string[]> => z.array(z.string());
const text = (): z.ZodType<string | null> => z.string().nullable();
const dates = (): Record<keyof Validity, z.ZodType<string>> => ({
  notBefore: z.iso.datetime(),
  notAfter: z.iso.datetime(),
});

const known = <T>(value: z.ZodType<T>): z.ZodType<Known<T>> =>
  z.union([
    z.object({ known: z.literal(true), value }),
    z.object({ known: z.literal(false), why: z.string() }),
  ]);

const policy = (): z.ZodType<MemberPolicy> =>
  z.object({
    superuser: z.string(),
    replicationUser: z.string(),
    rewindUser: z.string(),
    database: z.string(),
    usePgRewind: z.boolean(),
    synchronousCrossZone: z.boolean().optional(),
    clonesWhenDiverged: z.boolean(),
    localKeys: names(),
    localParameters: names(),
    expectedSlots: names(),
    timing: z.object({ ttlMs: z.number(), loopWaitMs: z.number(), retryTimeoutMs: z.number() }),
    timingAdjustments: names(),
    watchdogConflict: text(),
  });

const hba = (): z.ZodType<HbaFacts> =>
  z.object({
    file: z.string(),
    key: text(),
    changesOnPromotion: z.boolean(),
    rules: z.array(
      z.object({
        type: z.string(),
        databases: names(),
        users: names(),
        address: z.string(),
        method: z.string(),
      }),
    ),
    invalidLines: z.array(z.number()),
  });

const login = (): z.ZodType<LoginAttempt> =>
  z.object({
    target: z.string(),
    purpose: z.enum(['replication', 'rewind']),
    user: z.string(),
    sslmode: z.string(),
    hasPassword: z.boolean(),
    outcome: z.enum(['accepted', 'hba', 'refused', 'unreachable', 'unknown']),
    error: text(),
    address: text(),
    certificate: z.object(dates()).nullable(),
  });

const endpoint = (): z.ZodType<EtcdEndpointFacts> =>
  z.object({
    url: z.string(),
    readMs: known(z.number()),
    status: known(
      z.object({
        memberId: z.string(),
        members: z.number(),
        sizeBytes: z.number(),
        alarms: names(),
      }),
    ),
    metrics: known(
      z.object({
        quotaBytes: z.number(),
        meanFsyncMs: z.number().nullable(),
        certificate: z.object(dates()).nullable(),
      }),
    ),
  });

const pooler = () =>
  z.object({
    admin: z.boolean(),
    loginRetrySeconds: z.number(),
    waitTimeoutTooShort: z.boolean(),
    paused: names(),
    changed: z
      .array(
        z.object({ name: z.enum(['min_pool_size', 'server_login_retry']), original: z.number() }),
      )
      .optional(),
    databases: z
      .object({
        sessionMode: names(),
        uncheckedRoute: names(),
        ownMinPoolSize: names(),
        unidentified: names(),
      })
      .nullable(),
  });

export function diagnosticsSchema(): z.ZodType<Diagnostics> {
  const certificates = z.array(z.object({ setting: z.string(), ...dates() }));
  const ranges = z.array(z.tuple([z.number(), z.number(), z.number()]));
  const setting = z.object({
    value: z.string(),
    alterSystem: z.boolean(),
    needsRestart: z.boolean(),
    byRole: z.boolean(),
  });
  const mismatch = z.object({ database: z.string(), recorded: z.string(), actual: z.string() });
  return z.object({
    scope: z.string(),
    name: z.string(),
    policy: policy(),
    api: z.object({
      password: z.boolean(),
      clientCertificates: z.boolean(),
      allowlist: z.boolean(),
    }),
    certificates,
    postgresCertificates: known(certificates),
    settings: known(z.record(z.string(), setting)),
    hba: known(hba()),
    logins: known(z.array(login())),
    rewind: known(
      z.object({ installed: z.boolean(), roleExists: z.boolean(), deniedFunctions: names() }),
    ),
    collations: known(
      z.object({ libc: text(), icu: text(), mismatches: z.array(mismatch).nullable() }),
    ),
    archive: known(
      z.object({
        mode: z.string(),
        hasCommand: z.boolean(),
        archived: ranges,
        needed: ranges,
        pending: z.number(),
        failed: z.number(),
      }),
    ),
    etcd: z.array(endpoint()),
    poolers: z.array(z.object({ address: z.string(), result: known(pooler()) })).optional(),
  });
}
