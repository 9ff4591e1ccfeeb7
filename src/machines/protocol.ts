/** The requests that the machine service answers, and their client. */

import { UNKNOWN_RELEASE, UPDATE_PATHS } from '../core/model/release.ts';
import { releaseRefusal } from '../base/version.ts';
import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { RequestOptions } from 'node:https';
import { connect, type DetailedPeerCertificate } from 'node:tls';
import * as z from 'zod';
import { messageOf } from '../base/errors.ts';
import { bodyOf, sendRequest } from '../base/net/http.ts';
import type { Address } from '../config/schema/address.ts';
import type { Known } from '../core/model/known.ts';
import { poolName } from '../protocol/machine-services.ts';
import { hostPort, type Layout } from './layout.ts';
import { needsSchema } from './postgres/needs.ts';
import { applicantSchema, MAX_MACHINES, Refusal } from './registry.ts';
import { secretsSchema } from './secrets/secrets.ts';
import {
  addressSchema,
  clusterSchema,
  etcdSchema,
  type Machine,
  NAME,
  passwordsSchema,
} from './settings.ts';
import { DATABASE_UNIT, fingerprintOf } from './tls/certificates.ts';

const REQUEST_MS = 20_000;
/** For `/inspect`, which logs in to every database. */
export const INSPECTION_MS = 30 * 60_000;
const STATUS_MS = 2000;

/** What a machine or a site says about its release. Absent: unknown. */
export const releaseSchema = z.object({ version: z.string(), oldestPeer: z.string().optional() });

/**
 * Checks the release of another machine or site before its answer is used. One that states no release passes if its
 * answer has every field that this release requires.
 * @returns the answer, or a clause that follows the other side's name
 * @throws ZodError an accepted release has sent an invalid answer
 */
export function acceptedAnswer<T>(schema: z.ZodType<T>, body: unknown): Known<T> {
  const { release } = z.object({ release: releaseSchema.optional() }).parse(body);
  const refusal = release
    ? releaseRefusal(release)
    : !schema.safeParse(body).success && UNKNOWN_RELEASE;
  return refusal
    ? { known: false, why: `${refusal}; ${UPDATE_PATHS}` }
    : { known: true, value: schema.parse(body) };
}

export const applicationSchema = z.object({
  secret: z.string().max(64),
  applicant: applicantSchema,
  release: releaseSchema.optional(),
  /** With `init --standby-of`: the name of the site that the applicant founds. */
  site: z.string().regex(NAME).optional(),
  /** With `join --adopt`: the system identifier of the applicant's running member. */
  system: z.string().max(32).optional(),
  /** Ports on which the applicant listens, to be tested from the cluster's side. */
  listening: z.array(z.int()).max(16).default([]),
});

/** The answer to `/inspect`, which changes nothing and holds no secret. */
export const offerSchema = z.object({
  scope: z.string().regex(NAME),
  cluster: clusterSchema,
  /** Wall-clock time in ms. */
  time: z.number(),
  postgresVersion: z.int(),
  /** The size of the default tablespace. Absent: unknown. */
  databaseBytes: z.number().optional(),
  /** Absent for a witness, for an adopted member, and in the test of the ports. */
  needs: needsSchema.optional(),
  /** Describes an open major upgrade. */
  upgrade: z.string().optional(),
  etcdVersion: z.string().nullable(),
  /** What the applicant must be able to reach. */
  needed: z.array(z.object({ host: z.string(), port: z.int(), what: z.string() })),
  /** Those of `listening` that the cluster could not reach. */
  unreachable: z.array(z.int()),
  release: releaseSchema.optional(),
});

/** The PEM files of an external etcd. */
const etcdFilesSchema = z.partialRecord(z.enum(['cacert', 'cert', 'key']), z.string());

/** Keys for a joining machine's main.yml, which the other machines have in theirs. */
const inheritanceSchema = z.object({
  values: z.record(z.string(), z.unknown()),
  warnings: z.array(z.string()),
});

/** The answer to `/join`. A witness gets neither the CA's key nor the passwords. */
export const admissionSchema = z.object({
  certificate: z.string(),
  peers: z.array(addressSchema),
  etcd3: etcdSchema.omit({ cacert: true, cert: true, key: true }),
  etcdFiles: etcdFilesSchema,
  caKey: z.string().optional(),
  passwords: passwordsSchema.optional(),
  inheritance: inheritanceSchema.optional(),
  secrets: secretsSchema.optional(),
});

/** The present certificate identifies the machine while etcd, and so the registry, is down. */
export const renewalRequestSchema = z.object({
  request: z.string(),
  certificate: z.string().optional(),
});

export const introductionSchema = z.object({ addresses: z.array(addressSchema).max(MAX_MACHINES) });

export const renewalSchema = z.object({ certificate: z.string() });

const presentedSchema = z.object({
  /** Of the certificate in server.pem. */
  fingerprint: z.string(),
  isCompany: z.boolean(),
  /** `own-file`: the operator has configured another certificate, or none. */
  servers: z.partialRecord(
    z.enum(['PostgreSQL', 'PgBouncer']),
    z.enum(['current', 'former', 'own-file', 'stopped']),
  ),
});

export const statusSchema = z.object({
  /** Its etcd member runs, or would start at once. */
  ready: z.boolean(),
  /** The membership that its files and HAProxy reflect; see `Snapshot.membership`. */
  applied: z.string().nullable(),
  /** The databases in which its PgBouncer calls the lookup function. Absent: possibly all. */
  lookupDatabases: z.array(z.string()).optional(),
  /** The revision of `/config` that its duties last followed; `problems` has their failures. Absent: an older release. */
  configRevision: z.int().optional(),
  /** Which state of the secrets its files have; see `versionOf`. Earlier releases omit it. */
  secrets: z.string().optional(),
  /** Whether its daemon reads those files. Earlier releases omit it. */
  daemonSecrets: z.enum(['read', 'pending', 'ignored', 'stopped']).optional(),
  /** The state of the secrets that its duties have followed and reloaded. Release 0.5.0 omits it. */
  secretsLoaded: z.string().nullable().optional(),
  presented: presentedSchema.optional(),
  problems: z.array(z.string()),
  /** The parts of `tenure.pools` that are not in effect there. Earlier releases omit it. */
  poolRemarks: z.array(z.string()).optional(),
  /** The pools that could not replace their connections. Absent: unknown. */
  stalePasswords: z.array(poolName()).readonly().optional(),
  /** How long ago it read the roles' passwords for that list. */
  stalePasswordsAgeMs: z.number().optional(),
  /** Why its etcd member is kept from starting. */
  etcdFault: z.string().nullish(),
});

export type Application = z.infer<typeof applicationSchema>;
export type Offer = z.infer<typeof offerSchema>;
export type Admission = z.infer<typeof admissionSchema>;
export type Inheritance = z.infer<typeof inheritanceSchema>;
export type EtcdFiles = z.infer<typeof etcdFilesSchema>;
export type RenewalRequest = z.infer<typeof renewalRequestSchema>;
export type Presented = z.infer<typeof presentedSchema>;
export type Status = z.infer<typeof statusSchema>;

/**
 * Fetches the CA's certificate, which the token identifies, from the chain that a machine presents. Nothing is sent on
 * this connection. The requests that follow verify the machine against that CA.
 */
export function fetchAuthority(
  contact: Address,
  fingerprint: string,
): Promise<{ readonly ca: string; readonly ownAddress: string }> {
  return new Promise((resolve, reject) => {
    const socket = connect({ ...contact, rejectUnauthorized: false, timeout: REQUEST_MS });
    socket.on('timeout', () => socket.destroy(new Error('no answer')));
    socket.on('error', (error) => {
      const advice = 'name a database machine of the cluster, and check its service tenure-machine';
      const where = hostPort(contact.host, contact.port);
      reject(new Error(`cannot reach ${where}: ${messageOf(error)}; ${advice}`));
    });
    socket.on('secureConnect', () => {
      const issuer: DetailedPeerCertificate | undefined =
        socket.getPeerCertificate(true).issuerCertificate;
      const ownAddress = socket.localAddress ?? '';
      socket.destroy();
      if (issuer !== undefined && fingerprintOf(issuer.raw) === fingerprint)
        return resolve({ ca: new X509Certificate(issuer.raw).toString(), ownAddress });
      const why = 'its certificate is from another CA, so the token was not sent';
      reject(new Error(`${contact.host} does not belong to the cluster of this token: ${why}`));
    });
  });
}

/** Sends a request to a database machine of the cluster with this CA, under whichever name it is reached. */
export async function askDatabaseMachine<T>(
  contact: Address,
  ca: string,
  path: '/inspect' | '/join' | '/site/join' | '/renew',
  body: object,
  schema: z.ZodType<T>,
): Promise<T> {
  const options: RequestOptions = {
    ...contact,
    ca,
    path,
    checkServerIdentity: (_host, { subject }) =>
      subject.OU === DATABASE_UNIT
        ? undefined
        : new Error('it is a witness; name a database machine instead'),
  };
  const timeoutMs = REQUEST_MS + (path === '/inspect' ? INSPECTION_MS : 0);
  const answer = acceptedAnswer(schema, await post(options, body, timeoutMs));
  if (!answer.known) throw new Error(`${contact.host} ${answer.why}`);
  return answer.value;
}

/** Null: the machine's service does not answer. */
export async function statusOf(machine: Machine, address: string): Promise<Status | null> {
  return statusSchema.nullable().parse(await askPeer(machine, address, '/status', {}));
}

/** Tells the machine at `address` where etcd has a quorum. @returns whether its service took note */
export async function introduce(
  machine: Machine,
  address: string,
  addresses: readonly string[],
): Promise<boolean> {
  return (await askPeer(machine, address, '/introduce', { addresses })) !== null;
}

function askPeer(machine: Machine, address: string, path: string, body: object): Promise<unknown> {
  return requestPeer(machine, address, path, body, STATUS_MS).catch(() => null);
}

export async function readTls(layout: Layout): Promise<Record<'ca' | 'cert' | 'key', string>> {
  const [ca = '', cert = '', key = ''] = await Promise.all(
    [layout.caCert, layout.cert, layout.key].map((path) => readFile(path, 'utf8')),
  );
  return { ca, cert, key };
}

/** Sends a request with this machine's certificate. @throws Refusal, Error */
export async function requestPeer(
  { layout, ports }: Machine,
  address: string,
  path: string,
  body: object,
  timeoutMs: number,
): Promise<unknown> {
  const options = { host: address, port: ports.machine, path, ...(await readTls(layout)) };
  return await post(options, body, timeoutMs);
}

/** @throws Refusal the machine denied the request */
export async function post(
  target: RequestOptions,
  body: object,
  timeoutMs: number,
): Promise<unknown> {
  const signal = AbortSignal.timeout(timeoutMs);
  const options = {
    ...target,
    protocol: 'https:',
    method: 'POST',
    rejectUnauthorized: true,
    signal,
  };
  try {
    return await sendRequest<unknown>({ options, body: JSON.stringify(body) }, async (response) => {
      const text = await bodyOf(response);
      if (response.statusCode === 200) return JSON.parse(text);
      throw response.statusCode === 403 ? new Refusal(text) : new Error(text);
    });
  } catch (error) {
    if (error instanceof Refusal) throw error;
    throw new Error(`${target.host}: ${signal.aborted ? 'no answer' : messageOf(error)}`);
  }
}
