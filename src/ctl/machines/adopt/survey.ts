/** Reads a running cluster from one of its members, and changes nothing. */
import { lookup } from 'node:dns/promises';
import { readFile, readlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { messageOf, orElse } from '../../../base/errors.ts';
import { isObject, type Tree, valueAt } from '../../../base/objects.ts';
import { readSource } from '../../../config/input/read.ts';
import type { Former } from '../../../machines/adoption/files.ts';
import {
  type FormerCluster,
  FormerDaemon,
  type MemberStatus,
  memberStatusSchema,
  type Rules,
} from '../../../machines/adoption/former.ts';
import { findFormerDaemons } from '../../../machines/adoption/former-process.ts';
import { instanceOf } from '../../../machines/recovery/local-server.ts';
import type { Host } from '../setup/install.ts';
import { findStoreReaders, type StoreReader } from './store-readers.ts';

export type Member = FormerCluster['members'][number] & {
  /** The address of `host`, or null if that name does not resolve. */
  readonly address: string | null;
  /** A text says why its daemon gave none. */
  readonly status: MemberStatus | string;
};

/** This machine's PostgreSQL. */
export interface Server {
  readonly system: string;
  readonly version: number;
  readonly binDir: string;
  readonly settings: Readonly<Record<string, string>>;
  /** The settings of postgresql.base.conf and its includes, and the names that ALTER SYSTEM has set. */
  readonly baseSettings: Readonly<Record<string, string>>;
  readonly altered: readonly string[];
  readonly slots: readonly { readonly name: string; readonly type: string }[];
  /** Why the superuser cannot log in through the Unix socket. */
  readonly socketProblem: string | null;
}

export interface Survey extends Pick<FormerDaemon, 'former' | 'tree' | 'config' | 'warnings'> {
  readonly dynamic: Tree;
  readonly members: readonly Member[];
  readonly switchoverScheduled: boolean;
  readonly server: Server;
  readonly rules: Rules;
  readonly digest: string;
  readonly storeReaders: readonly StoreReader[];
  /** The callbacks that know the role `master`, but not `primary`. */
  readonly masterCallbacks: readonly string[];
}

const SETTINGS = `SELECT name, setting FROM pg_settings WHERE name IN ('ssl', 'ssl_cert_file', 'ssl_key_file',
  'hba_file', 'ident_file', 'config_file', 'unix_socket_directories', 'archive_mode', 'server_version_num')`;
const FILE_SETTINGS = 'SELECT lower(name), setting, sourcefile FROM pg_file_settings WHERE applied';
const SLOTS =
  'SELECT slot_name, slot_type FROM pg_replication_slots WHERE NOT temporary ORDER BY 1';

/** Null: systemd runs neither Patroni nor Tenure here. */
export function findFormer({ systemd }: Host, scope: string | undefined): Former | null {
  const all = systemd ? findFormerDaemons() : [];
  const scopeOf = ({ file, environment }: Former): string =>
    orElse(() => String(readSource(file, environment).tree.scope), 'unknown');
  const [only, another] = all.filter((one) => scope === undefined || scopeOf(one) === scope);
  if (all.length === 0 || (only !== undefined && another === undefined)) return only ?? null;
  const found = all.map((one) => `${one.unit} manages cluster ${scopeOf(one)}`).join(', and ');
  throw new Error(`${found}; a machine adopts one cluster, which keeps its name`);
}

export async function survey(former: Former, owner: string): Promise<Survey> {
  const daemon = new FormerDaemon(former);
  const { tree, config, warnings } = daemon;
  const [cluster, dynamic, server] = await Promise.all([
    daemon.cluster(),
    daemon.dynamic(),
    readServer(daemon),
  ]).catch((cause: unknown) => {
    throw new Error(
      `cannot read the member ${config.name} of ${former.unit}: ${messageOf(cause)}`,
      { cause },
    );
  });
  const members = cluster.members.map(async (member) => ({
    ...member,
    address: await lookup(member.host, { order: 'ipv4first' }).then(
      ({ address }) => address,
      () => null,
    ),
    status: await daemon.get('patroni', memberStatusSchema, member.api_url).catch(messageOf),
  }));
  const { hba, ident } = await daemon.rules(dynamic);
  // Tenure's services use the socket. The rule comes last, so that it changes no other login.
  const { username, password } = config.postgresql.authentication.superuser;
  const method = username === owner ? 'peer' : password && 'md5';
  const addsRule = method && server.socketProblem?.includes('pg_hba.conf');
  return {
    ...{ former, tree, config, warnings, dynamic },
    members: await Promise.all(members),
    switchoverScheduled: cluster.scheduled_switchover !== undefined,
    server: addsRule ? { ...server, socketProblem: null } : server,
    rules: { hba: addsRule ? [...hba, `local all "${username}" ${method}`] : hba, ident },
    digest: await daemon.digest(dynamic),
    storeReaders: await findStoreReaders(),
    masterCallbacks: await masterCallbacks(callbacksOf({ tree, dynamic })),
  };
}

export function callbacksOf({ tree, dynamic }: Pick<Survey, 'tree' | 'dynamic'>): Tree {
  return (
    [tree, dynamic].map((one) => valueAt(one, ['postgresql', 'callbacks'])).find(isObject) ?? {}
  );
}

async function masterCallbacks(callbacks: Tree): Promise<string[]> {
  const paths = new Set(
    Object.values(callbacks).flatMap((line) => String(line).match(/\/[^\s'"]+/g) ?? []),
  );
  const found = [...paths].map(async (path) => {
    const text = await readFile(path, 'latin1').catch(() => '');
    return /\bmaster\b/.test(text) && !/\bprimary\b/.test(text) && !text.includes('\0') ? path : [];
  });
  return (await Promise.all(found)).flat();
}

async function readServer(daemon: FormerDaemon): Promise<Server> {
  const sql = await daemon.sql();
  const texts = async (statement: string): Promise<string[][]> =>
    (await sql(statement)).map((row) => row.map(String));
  const settings: Server['settings'] = Object.fromEntries(await texts(SETTINGS));
  const inFiles = await texts(FILE_SETTINGS);
  const altered = inFiles.filter(([, , file]) => file?.endsWith('/postgresql.auto.conf'));
  const base = inFiles.filter((row) => !altered.includes(row) && row[2] !== settings.config_file);
  const overSocket = await daemon.sql(true);
  const postmaster = instanceOf(daemon.config).findPostmaster();
  return {
    system: (await texts('SELECT system_identifier FROM pg_control_system()')).join(),
    version: Math.floor(Number(settings.server_version_num) / 10_000),
    binDir: dirname(await readlink(`/proc/${postmaster?.pid}/exe`)),
    settings,
    baseSettings: Object.fromEntries(base),
    altered: altered.map(([name = '']) => name),
    slots: (await texts(SLOTS)).map(([name = '', type = '']) => ({ name, type })),
    socketProblem:
      (await daemon.socketDirectory()) === null
        ? 'unix_socket_directories is empty'
        : await overSocket('SELECT 1').then(() => null, messageOf),
  };
}

/** Debian's own certificate is self-signed and differs on each machine, so no application of a cluster can trust it. */
export function hasOwnCertificate({ settings }: Server): boolean {
  return settings.ssl === 'on' && !settings.ssl_cert_file?.endsWith('ssl-cert-snakeoil.pem');
}

/** Null: the member runs Tenure, or does not answer. */
export function patroniVersion({ status }: Member): string | null {
  return typeof status === 'string' || status.tenure ? null : status.patroni.version;
}

export function hasPatroni3({ members }: Survey): boolean {
  return members.some((one) => patroniVersion(one)?.startsWith('3.'));
}
