/** The steps that add a pg_hba rule. The change belongs where the rules come from, or the daemon overwrites it. */
import { isIP } from 'node:net';
import { asUser } from '../../base/system-commands.ts';
import type { Diagnostics, HbaFacts, LoginAttempt } from '../../protocol/diagnostics.ts';
import {
  diagnosticsOf,
  type Facts,
  ownLoginOf,
  type Step,
  settingOf,
  statusOf,
  step,
} from '../facts.ts';
import {
  editConfig,
  editLocalFile,
  identifier,
  psql,
  RELOAD_SQL,
  shell,
  tenurectl,
} from '../remedies.ts';
import { listAddress } from './access.ts';

export interface Rejection {
  readonly source: Diagnostics;
  readonly login: LoginAttempt;
}

function placeOfRules(facts: Facts, name: string): Pick<HbaFacts, 'file' | 'key'> | undefined {
  const hba = diagnosticsOf(facts, name)?.hba;
  return hba?.known ? hba.value : ownLoginOf(facts, name)?.hba;
}

/** The key of the dynamic configuration that holds the member's rules. Null: they are its own. */
export function sharedKey(facts: Facts, name: string): string | null {
  const key = placeOfRules(facts, name)?.key;
  return key && !diagnosticsOf(facts, name)?.policy.localKeys.includes(key) ? key : null;
}

export function clientAddress(facts: Facts, { source, login }: Rejection): string {
  return login.address ?? statusOf(facts, source.name)?.host ?? source.name;
}

const network = (address: string): string =>
  isIP(address) === 0 ? identifier(address) : `${address}/${isIP(address) === 4 ? 32 : 128}`;

const passwordMethod = (member: Diagnostics | undefined): string =>
  settingOf(member, 'password_encryption') === 'md5' ? 'md5' : 'scram-sha-256';

function ruleFor(facts: Facts, rejection: Rejection): string {
  const { source, login } = rejection;
  const tls = /^(require|verify)/.test(login.sslmode);
  return [
    tls ? 'hostssl' : 'host',
    login.purpose === 'rewind' ? identifier(source.policy.database) : 'replication',
    identifier(login.user),
    // As in the rules of `init`, which must also admit a machine that joins later.
    facts.services ? 'all' : network(clientAddress(facts, rejection)),
    tls && !login.hasPassword ? 'cert' : passwordMethod(source),
  ].join(' ');
}

/** @param rejections by the same rules */
export function admitMembers(
  facts: Facts,
  target: string,
  rejections: readonly Rejection[],
): Step[] {
  const listing = rejections
    .map((one) => clientAddress(facts, one))
    .map((address) => (isIP(address) === 0 ? null : listAddress(facts, address)))
    .find((one) => one !== null);
  if (listing !== undefined) return [listing];
  const lines = [...new Set(rejections.map((one) => ruleFor(facts, one)))];
  return addRules(facts, target, lines, psql(facts, target, [RELOAD_SQL]));
}

/** For the members whose rules reject their own daemon. */
export function admitDaemons(facts: Facts, members: readonly string[]): Step[] {
  const steps = members.flatMap((name) => {
    const [member, own] = [diagnosticsOf(facts, name), ownLoginOf(facts, name)];
    if (member === undefined || own === undefined) return [];
    const { superuser } = member.policy;
    const line = own.host.startsWith('/')
      ? `local all ${identifier(superuser)} ${own.account === superuser ? 'peer' : passwordMethod(member)}`
      : `host all ${identifier(superuser)} ${network(own.host === 'localhost' ? '127.0.0.1' : own.host)} ${passwordMethod(member)}`;
    const reload = shell(...asUser(own.account), own.pgCtl, 'reload', '-D', own.dataDir);
    return addRules(facts, name, [line], reload);
  });
  return [...new Map(steps.map((one) => [JSON.stringify(one), one])).values()];
}

/** @param reload the command that makes PostgreSQL read an edited file */
function addRules(facts: Facts, name: string, lines: readonly string[], reload: string): Step[] {
  const [place, key] = [placeOfRules(facts, name), sharedKey(facts, name)];
  const rules = lines.length > 1 ? 'the rules' : 'the rule';
  const isPlain = !lines.some((line) => /\p{Cc}/u.test(line));
  if (isPlain && key !== null) {
    const flags = lines.flatMap((line) => ['--add', `postgresql.${key}=${line}`]);
    return [step(`Add ${rules} for all members`, tenurectl(facts, 'edit-config', [], flags))];
  }
  if (!isPlain || place?.key !== null)
    return [editRules(facts, name, `put ${rules} [${lines.join('], [')}] first`)];
  const inserts = lines.flatMap((line) => ['-e', `1i ${line.replaceAll('\\', '\\\\')}`]);
  return [
    step(
      `On ${name}, add ${rules}`,
      shell('sed', '-i', '--follow-symlinks', ...inserts, place.file),
    ),
    step(`Reload on ${name}`, reload),
  ];
}

export function editRules(facts: Facts, name: string, change: string): Step {
  const { key, file = 'postgresql.pg_hba, or else pg_hba.conf,' } = placeOfRules(facts, name) ?? {};
  if (!key)
    return step(`In ${file} on ${name}, ${change}; then reload`, psql(facts, name, [RELOAD_SQL]));
  return sharedKey(facts, name) === null
    ? editLocalFile(facts, name, `under postgresql.${key}, ${change}`)
    : step(`Under postgresql.${key}, ${change}`, editConfig(facts));
}
