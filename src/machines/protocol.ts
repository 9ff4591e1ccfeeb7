/** The requests that the machine service answers, and their client. */

import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import type { RequestOptions } from 'node:https';
import { connect, type DetailedPeerCertificate } from 'node:tls';
import * as z from 'zod';
import { messageOf } from '../base/errors.ts';
import { bodyOf, sendRequest } from '../base/net/http.ts';
import { valueAt } from '../base/objects.ts';
import { releaseRefusal } from '../base/version.ts';
import type { Address } from '../config/schema/address.ts';
import type { Known } from '../core/model/known.ts';
import { UNKNOWN_RELEASE, UPDATE_PATHS } from '../core/model/release.ts';
import { REPORT_PART_MS } from '../postgres/exec/report-part.ts';
import { poolName } from '../protocol/machine-services.ts';
import { packedPartSchema } from '../protocol/report.ts';
import { hostPort, type Layout } from './layout.ts';
import { needsSchema } from './postgres/needs.ts';
import { applicantSchema, MAX_MACHINES } from './registry.ts';
import { reportSchema as rotationReportSchema } from './rotation/record.ts';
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
 */
export function acceptedAnswer<T>(schema: z.ZodType<T>, body: unknown): Known<T> {
  const release = releaseSchema.safeParse(valueAt(body, ['release'])).data;
  const refusal = release && releaseRefusal(release);
  const parsed = schema.safeParse(body);
  if (!refusal && parsed.success) return { known: true, value: parsed.data };
  const unreadable = release
    ? `runs Tenure ${release.version}, whose answer this release cannot read`
    : UNKNOWN_RELEASE;
  return { known: false, why: `${refusal ?? unreadable}; ${UPDATE_PATHS}` };
}

const applicationSchema = z.object({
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
const renewalRequestSchema = z.object({
  request: z.string(),
  certificate: z.string().optional(),
});

const introductionSchema = z.object({ addresses: z.array(addressSchema).max(MAX_MACHINES) });

const renewalSchema = z.object({ certificate: z.string() });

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

/** The optional fields are absent while the service waits for a recovery or for its address. `problems` then says so. */
const statusSchema = z.object({
  /** Its etcd member runs, or would start at once. */
  ready: z.boolean(),
  /** The membership that its files and HAProxy reflect; see `Snapshot.membership`. */
  applied: z.string().nullable(),
  /** The databases in which its PgBouncer calls the lookup function. Absent: possibly all. */
  lookupDatabases: z.array(z.string()).optional(),
  /** The revision of `/config` that its duties last followed; `problems` has their failures. */
  configRevision: z.int().optional(),
  /** Which state of the secrets its files have; see `versionOf`. */
  secrets: z.string().optional(),
  /** Whether its daemon reads those files. */
  daemonSecrets: z.enum(['read', 'pending', 'stopped']).optional(),
  /** The state of the secrets that its duties have followed and reloaded. */
  secretsLoaded: z.string().nullable().optional(),
  presented: presentedSchema.optional(),
  problems: z.array(z.string()),
  /** The parts of `tenure.pools` that are not in effect there. Absent on a witness. */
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

/** One request of tenure-machine. Its server and its callers share this definition, so their types agree. */
export interface MachineRequest<Body, Answer> {
  readonly path: string;
  readonly body: z.ZodType<unknown, Body>;
  readonly answer: z.ZodType<Answer>;
  readonly timeoutMs: number;
}

export function machineRequest<Body extends z.ZodType, Answer>(
  path: string,
  body: Body,
  answer: z.ZodType<Answer>,
  timeoutMs: number,
) {
  return { path, body, answer, timeoutMs } as const;
}

/** `isRefusal`: the machine has denied the request, so repeating it does not help. */
export type Asked<T> = Known<T> & { readonly isRefusal?: boolean };

export const noBody = z.unknown();
export const INSPECT = machineRequest(
  '/inspect',
  applicationSchema,
  offerSchema,
  REQUEST_MS + INSPECTION_MS,
);
export const JOIN = machineRequest('/join', applicationSchema, admissionSchema, REQUEST_MS);
export const RENEW = machineRequest('/renew', renewalRequestSchema, renewalSchema, REQUEST_MS);
export const STATUS = machineRequest('/status', noBody, statusSchema, STATUS_MS);
export const ROTATION = machineRequest('/rotation', noBody, rotationReportSchema, 5000);
export const REPORT = machineRequest(
  '/report',
  z.object({}),
  packedPartSchema(),
  REPORT_PART_MS + 15_000,
);
export const INTRODUCE = machineRequest('/introduce', introductionSchema, noBody, STATUS_MS);

/** Sends a request to a database machine of the cluster with this CA, under whichever name it is reached. */
export async function askDatabaseMachine<Body, Answer>(
  contact: Address,
  ca: string,
  request: MachineRequest<Body, Answer>,
  body: NoInfer<Body>,
): Promise<Asked<Answer>> {
  const checkServerIdentity: RequestOptions['checkServerIdentity'] = (_host, { subject }) =>
    subject.OU === DATABASE_UNIT
      ? undefined
      : new Error('it is a witness; name a database machine instead');
  const sent = await send(
    { ...contact, ca, checkServerIdentity },
    { ...request, answer: noBody },
    body,
  );
  if (!sent.known) return sent;
  const answer = acceptedAnswer(request.answer, sent.value);
  return answer.known ? answer : { known: false, why: `${contact.host} ${answer.why}` };
}

export const askStatus = (machine: Machine, address: string): Promise<Known<Status>> =>
  askMachine(machine, address, STATUS, {});

/** Tells the machine at `address` where etcd has a quorum. @returns whether its service took note */
export async function introduce(
  machine: Machine,
  address: string,
  addresses: readonly string[],
): Promise<boolean> {
  return (await askMachine(machine, address, INTRODUCE, { addresses: [...addresses] })).known;
}

export async function readTls(layout: Layout): Promise<Record<'ca' | 'cert' | 'key', string>> {
  const [ca = '', cert = '', key = ''] = await Promise.all(
    [layout.caCert, layout.cert, layout.key].map((path) => readFile(path, 'utf8')),
  );
  return { ca, cert, key };
}

/** Sends a request with this machine's certificate. Never rejects. */
export async function askMachine<Body, Answer>(
  { layout, ports }: Machine,
  host: string,
  request: MachineRequest<Body, Answer>,
  body: NoInfer<Body>,
  options: RequestOptions = {},
): Promise<Asked<Answer>> {
  const tls = await readTls(layout).catch(messageOf);
  if (typeof tls === 'string') return { known: false, why: tls };
  return await send({ host, port: ports.machine, ...tls, ...options }, request, body);
}

/**
 * Silence, a refusal and an answer that does not fit the schema are all unknown (rule S4). None of them shows that the
 * machine is off, or that it has nothing to report. Never rejects.
 */
export async function send<Body, Answer>(
  target: RequestOptions,
  { path, answer, timeoutMs }: MachineRequest<Body, Answer>,
  body: NoInfer<Body>,
): Promise<Asked<Answer>> {
  const signal = AbortSignal.timeout(timeoutMs);
  const options = {
    ...target,
    path,
    protocol: 'https:',
    method: 'POST',
    rejectUnauthorized: true,
    signal,
  };
  const read = async (response: IncomingMessage): Promise<Asked<Answer>> => {
    const text = await bodyOf(response);
    if (response.statusCode === 403) return { known: false, why: text, isRefusal: true };
    if (response.statusCode !== 200) throw new Error(text);
    const parsed = answer.safeParse(JSON.parse(text));
    if (parsed.success) return { known: true, value: parsed.data };
    throw new Error(`this release of Tenure cannot read its answer to ${path}`);
  };
  try {
    return await sendRequest({ options, body: JSON.stringify(body) }, read);
  } catch (error) {
    return {
      known: false,
      why: `${target.host}: ${signal.aborted ? 'no answer' : messageOf(error)}`,
    };
  }
}

/** The first answer that arrives, or the reasons of all machines. */
export function firstKnown<T>(asked: readonly Promise<Known<T>>[]): Promise<Known<T>> {
  const answered = asked.map(async (one) => {
    const answer = await one;
    if (answer.known) return answer;
    throw new Error(answer.why);
  });
  return Promise.any(answered).catch(({ errors }: AggregateError) => ({
    known: false,
    why: errors.map(messageOf).join('; '),
  }));
}
