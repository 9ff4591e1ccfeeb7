/** The member table printed by `list` and `topology`. */

import type { Tree } from '../base/objects.ts';
import { synchronousModeIn } from '../config/defaults.ts';
import { hostPort } from '../core/model/address.ts';
import { outdatedText } from '../core/model/binaries.ts';
import { isPaused } from '../core/model/cluster.ts';
import type { ClusterView } from '../core/model/model.ts';
import { procedureLine } from '../core/model/procedure.ts';
import { restoreLine } from '../core/model/restore.ts';
import { asksForStandbyCluster } from '../core/model/settings.ts';
import { upgradeLine } from '../core/model/upgrade.ts';
import type { Session } from '../procedures/session.ts';
import type { Terminal } from '../procedures/terminal.ts';
import { type ClusterBody, clusterBody, type MemberBody } from '../protocol/cluster-body.ts';
import { type Format, printRows, yamlText } from './formats.ts';
import type { Column } from './table.ts';

export type ListFormat = Format | 'topology';

const COLUMNS: readonly Column[] = [
  { title: 'Cluster' },
  { title: 'Member' },
  { title: 'Host' },
  { title: 'Role' },
  { title: 'State' },
  { title: 'TL', right: true },
  { title: 'Receive LSN', right: true },
  { title: 'Receive Lag', right: true },
  { title: 'Replay LSN', right: true },
  { title: 'Replay Lag', right: true },
];
/** Columns that are shown if any member has a value, or with `--extended`. */
const MORE: readonly (readonly [title: string, of: keyof MemberBody])[] = [
  ['Pending restart', 'pending_restart'],
  ['Pending restart reason', 'pending_restart_reason'],
  ['Scheduled restart', 'scheduled_restart'],
  ['Tags', 'tags'],
];
const MEGABYTE = 1024 * 1024;
const POSTGRES_PORT = 5432;
/** A reason that is longer than this is left out of tables. */
const LONGEST_REASON = 50;

function bodyOf(scope: string, view: ClusterView): ClusterBody {
  const values = view.config.kind === 'valid' ? view.config.values : {};
  const standbyCluster = asksForStandbyCluster(values.standby_cluster);
  const settings = { synchronousMode: synchronousModeIn(view), standbyCluster };
  return clusterBody({ scope, paused: isPaused(view), settings }, view);
}

export function printMembers(
  { scope, terminal }: Pick<Session, 'scope' | 'terminal'>,
  view: ClusterView,
  format: ListFormat = 'pretty',
  extended = false,
): void {
  const body = bodyOf(scope, view);
  const members = format === 'topology' ? asTree(body.members) : body.members;
  const more = MORE.filter(([, of]) => extended || members.some((member) => member[of]));
  const outdated = view.members.some(({ tenure }) => tenure?.outdated);
  const titles = [...more.map(([title]) => title), ...(outdated ? ['Outdated binaries'] : [])];
  const columns = [...COLUMNS, ...titles.map((title) => ({ title }))];
  const named = hostsOf(members);
  const rows = members.map((member) => [
    scope,
    member.name,
    named(member),
    titled(member.role),
    member.state,
    member.timeline,
    ...positionsOf(member),
    ...more.map(([, of]) => detailOf(member, of, format)),
    ...(outdated ? [outdatedOf(view, member)] : []),
  ]);
  if (format !== 'pretty' && format !== 'topology') {
    printRows(terminal, format, columns, rows);
    return;
  }
  // The title has the cluster's name, and each lag stands beside its position.
  const shown = columns.slice(1).map((column) => ({
    ...column,
    title: column.title.replace(/^.* Lag$/, 'Lag'),
  }));
  const title = `Cluster: ${scope} (${identifierOf(view)})`;
  const below = rows.map((row) => row.slice(1));
  printRows(terminal, 'pretty', shown, below, title);
  printService(terminal, body);
  for (const { name } of view.expected?.members ?? [])
    if (!view.members.some((one) => one.name === name) && !view.removedMembers?.includes(name))
      terminal.say(` Missing: ${name} (down, or cut off from etcd)`);
  for (const { name, since } of view.drained ?? [])
    terminal.say(` Drained: ${name}${since === null ? '' : ` (since ${since})`}`);
  for (const { name, tenure } of view.members)
    if (tenure?.unusable) terminal.say(` Unusable data directory: ${name} (${tenure.unusable})`);
  if (view.procedure !== undefined) terminal.say(` ${procedureLine(view.procedure)}`);
  const upgrade = upgradeLine(view.upgrade);
  if (upgrade !== null && view.procedure?.kind !== 'upgrade') terminal.say(` ${upgrade}`);
  const restore = restoreLine(view.restore);
  if (restore !== null) terminal.say(` ${restore}`);
}

/** By `api_url`, because the topology indents the names. */
function outdatedOf({ members }: ClusterView, { api_url }: MemberBody): string | undefined {
  const outdated = members.find(({ apiUrl }) => apiUrl === api_url)?.tenure?.outdated;
  return outdated && outdatedText(outdated);
}

function identifierOf({ initialize }: ClusterView): string {
  if (initialize.kind === 'initialized') return initialize.systemIdentifier;
  if (initialize.kind === 'garbage') return initialize.text;
  return initialize.kind === 'absent' ? 'uninitialized' : 'initializing';
}

/** `sync_standby` is `Sync Standby`. */
function titled(role: string): string {
  return role.replace(/_/g, ' ').replace(/\b[a-z]/g, (letter) => letter.toUpperCase());
}

/** Includes the ports if any differs from the default, or if members share a host. */
function hostsOf(members: readonly MemberBody[]): (member: MemberBody) => string {
  const known = members.filter(({ host }) => host !== undefined);
  const ports = known.some(({ port }) => port !== POSTGRES_PORT);
  const shared = new Set(known.map(({ host }) => host)).size < known.length;
  return ({ host, port }) => {
    if (host === undefined) return '';
    return (ports || shared) && port !== undefined ? hostPort(host, port) : host;
  };
}

/** The receive and replay LSNs, each with its lag in MB. Patroni before 4.1 publishes only one LSN. */
function positionsOf(member: MemberBody): unknown[] {
  if (!('lsn' in member)) return [undefined, undefined, undefined, undefined];
  const { receive_lsn: lsn, receive_lag: lag, replay_lsn, replay_lag } = member;
  const received = lsn === 'unknown' ? [member.lsn, member.lag] : [lsn, lag];
  return [received[0], inMegabytes(received[1]), replay_lsn, inMegabytes(replay_lag)];
}

function inMegabytes(lag: unknown): number | undefined {
  return typeof lag === 'number' ? Math.round(lag / MEGABYTE) : undefined;
}

function detailOf(member: MemberBody, of: keyof MemberBody, format: ListFormat): unknown {
  const value = member[of];
  if (value === undefined) return undefined;
  const forPeople = format === 'pretty' || format === 'topology';
  if (of === 'pending_restart') return '*';
  if (of === 'pending_restart_reason')
    return reasons(value as Tree, forPeople).join(format === 'tsv' ? ', ' : '\n');
  if (of === 'scheduled_restart') return schedule(value as Tree);
  return forPeople || format === 'tsv' ? yamlText(value, format !== 'pretty').trim() : value;
}

function reasons(settings: Tree, short: boolean): string[] {
  return Object.entries(settings).map(([name, change]) => {
    const { old_value: before, new_value: after } = change as Tree;
    const reason = `${name}: ${before}->${after}`;
    return short && reason.length > LONGEST_REASON ? `${name}: [hidden - too long]` : reason;
  });
}

function schedule({ schedule: at, postgres_version: version }: Tree): string {
  return version === undefined ? String(at) : `${at} if version < ${version}`;
}

/** Puts each member below its upstream, by the tag `replicatefrom`, and indents the names. */
function asTree(members: readonly MemberBody[]): MemberBody[] {
  const leader = members.find(({ role }) => role.endsWith('leader'));
  const upstreamOf = ({ name, tags }: MemberBody): string | undefined => {
    const asked = tags?.replicatefrom;
    const there = members.some((one) => one.name === asked && one !== leader);
    return there && asked !== name ? String(asked) : leader?.name;
  };
  const shown = new Set<MemberBody>(leader === undefined ? [] : [leader]);
  const below = (parent: string | undefined, depth: number): MemberBody[] =>
    members.flatMap((member) => {
      if (shown.has(member) || upstreamOf(member) !== parent) return [];
      shown.add(member);
      const name = `${'  '.repeat(depth)}+ ${member.name}`;
      return [{ ...member, name }, ...below(member.name, depth + 1)];
    });
  const tree = [...(leader === undefined ? [] : [leader]), ...below(leader?.name, 0)];
  // Members whose tags form a cycle are not reachable from the leader.
  const lost = members.filter((member) => !shown.has(member));
  return [...tree, ...lost.map((member) => ({ ...member, name: `+ ${member.name}` }))];
}

function printService(terminal: Terminal, body: ClusterBody): void {
  if (body.pause) terminal.say(' Maintenance mode: on');
  const planned = body.scheduled_switchover;
  if (planned === undefined) return;
  terminal.say(` Switchover scheduled at: ${planned.at}`);
  for (const end of ['from', 'to'] as const) {
    if (planned[end] !== undefined) terminal.say(`${end.padStart(24)}: ${planned[end]}`);
  }
}
