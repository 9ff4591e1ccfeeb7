/** machine.yml and passwords.yml: what `init` and `join` decided, and what every other file is derived from. */
import { randomBytes } from 'node:crypto';
import { resolve } from 'node:path';
import { Document, parseDocument } from 'yaml';
import * as z from 'zod';
import { readIfThere, writeIfChanged } from '../base/files.ts';
import { valueAt } from '../base/objects.ts';
import { withPrivileges } from '../base/system-commands.ts';
import { setKey } from './daemon/set-key.ts';
import { companyCa, hostOf, type Layout, layoutOf, type Ports, portsOf } from './layout.ts';
import { hasOtherPoolers } from './pgbouncer/setting.ts';

/** Valid in a certificate, a DNS name, etcd's member list and a file name. */
export const NAME = /^[A-Za-z\d][\w.-]{0,62}$/;
export const addressSchema = z.union([z.ipv4(), z.ipv6()]);

/** The same on all machines. A joining machine receives it from the one that admits it. */
export const clusterSchema = z.object({
  port_offset: z.int(),
  postgres_port: z.int().optional(),
  /** The ports that were moved, because an adopted cluster's machines used the usual ones. */
  ports: z.record(z.string(), z.int()).optional(),
  /** Only with an external etcd. */
  namespace: z.string().optional(),
  certificate_seconds: z.number().positive(),
  own_etcd: z.boolean(),
  /** When `tenurectl recover` last replaced that etcd, in epoch ms. */
  recovered_at: z.number().optional(),
  pgbouncer: z.boolean(),
  /** The `max_connections` for which every machine sizes `work_mem`. Absent: 100. */
  sized_connections: z.int().positive().optional(),
  /** Printed join commands have --stop-postgresql, because the first machine had Debian's cluster too. */
  stop_postgresql: z.boolean().optional(),
  /** Only in a cluster that has `tenure.backup` in every main.yml, and not in `/config`. */
  backup_repository: z.string().optional(),
  roles: z.object({ superuser: z.string(), replication: z.string(), rewind: z.string() }),
  adopted: z.object({ hba: z.array(z.string()), ident: z.array(z.string()) }).optional(),
  /** The cluster was adopted while it ran. */
  former: z
    .object({
      product: z.enum(['Patroni', 'Tenure']),
      system: z.string(),
      /** It already had these keys in this etcd. */
      shared_keys: z.boolean(),
      /** How the members verify PostgreSQL, which keeps the operator's certificate. */
      own_certificate: z
        .object({ sslmode: z.string(), sslrootcert: z.string().optional() })
        .optional(),
      /** The settings of the first member's postgresql.base.conf, for machines that join later. */
      parameters: z.record(z.string(), z.string()),
    })
    .optional(),
});

export const etcdSchema = z.object({
  hosts: z.array(z.string()),
  protocol: z.enum(['http', 'https']),
  cacert: z.string().optional(),
  cert: z.string().optional(),
  key: z.string().optional(),
  username: z.string().optional(),
  password: z.string().optional(),
});

const settingsSchema = z.object({
  scope: z.string().regex(NAME),
  name: z.string().regex(NAME),
  address: addressSchema,
  /** The address is that of a container's host, which forwards the ports. */
  published: z.boolean().optional(),
  /** The machine on which `init` ran. */
  first: z.boolean(),
  /** `init --standby-of` ran here. Like one that has joined, this machine got its data by a clone. */
  second_site: z.boolean().optional(),
  witness: z.boolean(),
  /** The options of `join` with which main.yml begins. `delay` is a value of recovery_min_apply_delay. */
  read_only: z.boolean().optional(),
  delay: z.string().optional(),
  zone: z.string().optional(),
  memory_bytes: z.number().positive(),
  bin_dir: z.string().optional(),
  data_dir: z.string().optional(),
  /** The options of `init` with which `/config` begins. */
  access: z
    .partialRecord(z.enum(['client_networks', 'dns_names']), z.array(z.string()).optional())
    .optional(),
  peers: z.array(addressSchema),
  etcd3: etcdSchema,
  cluster: clusterSchema,
});

export const passwordsSchema = z.object({
  /** Absent if an adopted server already had a password, or POSTGRES_PASSWORD gave one. It is left unchanged. */
  superuser: z.string().optional(),
  replication: z.string(),
  rewind: z.string(),
  api: z.string(),
  pgbouncer: z.string(),
});

export type ClusterSettings = z.infer<typeof clusterSchema>;
export type Settings = z.infer<typeof settingsSchema>;
export type Passwords = z.infer<typeof passwordsSchema>;

export interface Machine extends Settings {
  readonly layout: Layout;
  readonly ports: Ports;
}

export function machineOf(layout: Layout, settings: Settings): Machine {
  return { ...settings, layout, ports: portsOf(settings.cluster) };
}

/** The addresses of etcd's voters, as tenure-machine last saw them. */
export function knownVoters({ etcd3 }: Settings): string[] {
  return etcd3.hosts.map((host) => hostOf(`https://${host}`));
}

/** Null: neither `init` nor `join` has set up this machine. */
export async function findMachine(layout: Layout): Promise<Machine | null> {
  const settings = await readYaml(layout.machine, settingsSchema);
  return settings && machineOf(layout, settings);
}

export async function readMachine(layout: Layout): Promise<Machine> {
  const machine = await findMachine(layout);
  if (machine !== null) return machine;
  throw new Error(
    `${layout.machine} does not exist; run this on a machine that tenurectl init or join has set up`,
  );
}

/** Where main.yml has each password. */
export const PASSWORD_KEYS: Readonly<Record<keyof Passwords, string>> = {
  superuser: 'postgresql.authentication.superuser.password',
  replication: 'postgresql.authentication.replication.password',
  rewind: 'postgresql.authentication.rewind.password',
  api: 'restapi.authentication.password',
  pgbouncer: 'tenure.pooler_password',
};

/** The text or number at a dotted path. */
export function textAt(tree: unknown, key: string): string | undefined {
  const value = valueAt(tree, key.split('.'));
  return typeof value === 'string' || typeof value === 'number' ? String(value) : undefined;
}

/** main.yml takes precedence over passwords.yml, because a password that was changed by hand is only sure to be there. */
export async function readPasswords(layout: Layout): Promise<Passwords> {
  const passwords = await readYaml(layout.passwords, passwordsSchema);
  if (passwords === null) throw new Error(`${layout.passwords} does not exist`);
  const config: unknown = (await readDocument(layout.tenure))?.toJS();
  for (const name of Object.keys(passwords) as (keyof Passwords)[]) {
    if (name === 'pgbouncer' && hasOtherPoolers(config)) continue;
    if (name === 'replication' && (await usesFormerRole(layout))) continue;
    const used = textAt(config, PASSWORD_KEYS[name]);
    if (used) passwords[name] = used;
  }
  return passwords;
}

/** Until an adoption has switched, main.yml has the former daemon's login for replication. */
export async function usesFormerRole(layout: Layout): Promise<boolean> {
  const { former, roles } = (await findMachine(layout))?.cluster ?? {};
  const path = ['postgresql', 'authentication', 'replication', 'username'];
  return (
    former !== undefined && (await readDocument(layout.tenure))?.getIn(path) !== roles?.replication
  );
}

/** How to verify the server behind a port under any address. PgBouncer always has server.pem. */
export function serverTrust(
  { layout, cluster, ports }: Machine,
  port: number,
): { readonly sslmode: 'verify-ca' | 'require'; readonly sslrootcert?: string } {
  const own = port === ports.pgbouncer ? undefined : cluster.former?.own_certificate;
  const sslrootcert = own ? own.sslrootcert : (companyCa(layout) ?? layout.caCert);
  return sslrootcert?.startsWith('/')
    ? { sslmode: 'verify-ca', sslrootcert }
    : { sslmode: 'require' };
}

export function newPasswords(): Required<Passwords> {
  const next = (): string => randomBytes(24).toString('hex');
  return { superuser: next(), replication: next(), rewind: next(), api: next(), pgbouncer: next() };
}

export function passwordsText(passwords: Passwords): string {
  return commented(passwords, {
    '': 'The passwords of the cluster. Change them with tenurectl rotate. Those in main.yml take precedence.',
    api: 'The user admin of the REST API and the dashboard.',
  });
}

export function settingsText({ layout, ports: _ports, ...settings }: Machine): string {
  // A witness has no main.yml, from which tenurectl would learn the CA of the REST API.
  const ctl = settings.witness ? { cacert: layout.caCert } : undefined;
  return commented(
    { ...settings, namespace: settings.cluster.namespace, ctl },
    {
      '': 'This machine, for tenurectl and the service tenure-machine. Restart that service after a change.',
      access: 'As given to init. Change the lists with tenurectl edit-config.',
      peers: 'The other machines. Kept current by tenure-machine.',
      etcd3: 'With own_etcd, hosts is kept current by tenure-machine.',
      cluster: 'Passed on to the machines that join through this one.',
    },
  );
}

/** YAML with a comment above some top-level keys. The comment for '' heads the file. */
export function commented(tree: object, comments: Readonly<Record<string, string>>): string {
  // Version 1.1 quotes text such as `on`, which the daemon would read as a boolean.
  const document = new Document(tree, { version: '1.1', aliasDuplicateObjects: false });
  const hashed = (text: string): string => `${text.replace(/^/gm, '# ')}\n`;
  const body = document
    .toString({ lineWidth: 0, directives: false })
    .replace(/^([\w-]+):/gm, (line, key: string) => {
      const comment = comments[key];
      return comment === undefined ? line : `\n${hashed(comment)}${line}`;
    });
  return `${hashed(comments[''] ?? '')}\n${body}`;
}

/** By path. tenure-machine reads the same few files again and again, and parsing them is slow. */
const parsed = new Map<string, { readonly text: string; readonly document: Document }>();

/** Callers share the document and must not change it. Null: no such file. Errors never quote the file's passwords. */
export async function readDocument(path: string): Promise<Document | null> {
  const text = await readIfThere(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EACCES') throw error;
    throw new Error(`${path} cannot be read; run this ${withPrivileges()}, or as the file's owner`);
  });
  if (text === null) return null;
  const known = parsed.get(path);
  const document = known?.text === text ? known.document : parseDocument(text, { version: '1.1' });
  parsed.set(path, { text, document });
  const [error] = document.errors;
  if (error === undefined) return document;
  throw new Error(`${path} is not valid YAML in line ${error.linePos?.[0].line}`);
}

async function readYaml<T>(path: string, schema: z.ZodType<T>): Promise<T | null> {
  const document = await readDocument(path);
  if (document === null) return null;
  const { data, error } = schema.safeParse(document.toJS());
  if (error === undefined) return data;
  const faults = error.issues.map((issue) => `${issue.path.join('.')}: ${issue.message}`);
  throw new Error(`${path}: ${faults.join('; ')}`);
}

/**
 * Sets keys, given as dotted paths, and keeps the operator's comments and other keys. Undefined deletes a key.
 * @returns whether the file changed
 */
export async function editYaml(
  path: string,
  values: Readonly<Record<string, unknown>>,
): Promise<boolean> {
  const document = (await readDocument(path))?.clone();
  if (document === undefined) throw new Error(`${path} does not exist`);
  const before = JSON.stringify(document.toJS());
  for (const [key, value] of Object.entries(values)) {
    if (value === undefined) document.deleteIn(key.split('.'));
    else setKey(document, key.split('.'), value);
  }
  if (JSON.stringify(document.toJS()) === before) return false;
  return await writeIfChanged(path, document.toString({ lineWidth: 0, directives: false }), 0o600);
}

/** Null: neither `init` nor `join` wrote the file. */
export async function machineWithFile(configFile: string): Promise<Machine | null> {
  const layout = layoutOf(resolve(configFile, '../../..'));
  const ours = [layout.tenure, layout.machine].includes(resolve(configFile));
  return ours ? await findMachine(layout) : null;
}
