/** The read-only commands: list, topology, history, dsn and version. */

import { TENURE_VERSION } from '../base/version.ts';
import type { ClusterView, Member } from '../core/model/model.ts';
import { runningPhase, stateOf } from '../peers/member-status.ts';
import { CtlError } from '../procedures/errors.ts';
import type { Done, Session } from '../procedures/session.ts';
import type { Terminal } from '../procedures/terminal.ts';
import { otherSiteLine } from '../protocol/other-site.ts';
import { addressOf, checkChoice, type MemberChoice } from './member-selection.ts';
import { type ListFormat, printMembers } from './member-table.ts';
import { otherSiteOf } from './sites/other-site.ts';
import { bestStatus, verdictLines } from './verdict.ts';

const DEFAULT_WATCH_SECONDS = 2;
/** A member that does not answer must not hold up the list. */
const PROGRESS_MS = 1000;

export interface ListOptions extends WatchOptions {
  readonly format: ListFormat;
  readonly extended?: boolean;
  readonly timestamp?: boolean;
}

export interface WatchOptions {
  /** Repeat every two seconds. */
  readonly W?: boolean;
  /** Repeat at this interval, in seconds. */
  readonly watch?: number;
}

/** Null: run once. */
export function watchSeconds({ watch, W }: WatchOptions): number | null {
  return watch ?? (W ? DEFAULT_WATCH_SECONDS : null);
}

/** With -w or -W, runs until it is interrupted or its output is closed, even while etcd is unreachable. */
export async function list(sessions: readonly Session[], options: ListOptions): Promise<void> {
  const seconds = watchSeconds(options);
  const [{ clock, terminal } = missing()] = sessions;
  for (;;) {
    const views = await Promise.allSettled(sessions.map(({ store }) => store.read()));
    if (seconds !== null) terminal.clear();
    if (options.timestamp) terminal.say(timestamp(clock.wall()).slice(0, 19));
    for (const [index, read] of views.entries()) {
      if (read.status === 'rejected' && seconds === null) throw read.reason;
      if (read.status === 'rejected') terminal.warn(`Error: ${String(read.reason?.message)}`);
      else await printCluster(sessions[index] ?? missing(), read.value, options);
    }
    if (seconds === null || (await terminal.lost()) !== null) return;
    await clock.wait(seconds * 1000);
  }
}

/** etcd does not have the progress of a clone, a rewind or a start, so those members are asked for it. */
async function printCluster(
  session: Session,
  view: ClusterView,
  { format, extended }: ListOptions,
): Promise<void> {
  printMembers(session, view, format, extended);
  if (format !== 'pretty' && format !== 'topology') return;
  const busy = view.members.filter(
    ({ state, tenure }) =>
      tenure && ['creating replica', 'stopped', 'starting'].includes(state ?? ''),
  );
  const reports = await Promise.all(busy.map((member) => stateOf(session, member, PROGRESS_MS)));
  for (const [index, phase] of reports.map(runningPhase).entries())
    if (phase !== undefined) session.terminal.say(` Progress of ${busy[index]?.name}: ${phase}`);
  const site = await otherSiteOf(session, view);
  if (site?.known) session.terminal.say(` ${otherSiteLine(site.value)}`);
  else if (site) session.terminal.say(` Other site: ${view.otherSite?.scope}, but ${site.why}`);
  // The member keys say what each member believes, and a standby that receives nothing may still be `streaming`.
  const members = view.members.filter(({ tenure }) => tenure);
  if (members.length === 0) return;
  const status = await bestStatus(session, members, view.leader?.name);
  if (status === null)
    session.terminal.say(' Health: unknown, because no member has sent its status');
  for (const line of verdictLines(status?.health?.verdict)) session.terminal.say(` ${line}`);
}

function missing(): never {
  throw new CtlError('no cluster name given');
}

/** Local time, as patronictl writes it. */
export function timestamp(now: Date): string {
  const local = new Date(now.getTime() - now.getTimezoneOffset() * 60_000).toISOString();
  return local.replace('T', ' ').replace('Z', '');
}

export async function dsn({ store, terminal }: Session, choice: MemberChoice): Promise<void> {
  checkChoice(choice);
  const address = addressOf(await store.read(), choice);
  if (!address) throw new CtlError('Can not find a suitable member');
  terminal.say(`host=${address.host} port=${address.port}`);
}

/** @param session null: print only the version of tenurectl */
export async function version(
  terminal: Terminal,
  session: Session | null,
  names: readonly string[],
): Promise<Done> {
  terminal.say(`tenurectl version ${TENURE_VERSION}`);
  if (session === null) return true;
  terminal.say('');
  const members = chosen(await session.store.read(), names);
  const answers = await Promise.all(members.map((member) => stateOf(session, member)));
  const lines = members.map((member, index) => {
    const report = answers[index] ?? '';
    if (typeof report === 'string') return `${member.name}: failed to get version: ${report}`;
    const { tenure, patroni, server_version: server } = report;
    const daemon = tenure ? `Tenure ${tenure.version}` : `Patroni ${patroni?.version}`;
    return `${member.name}: ${daemon}${server ? ` PostgreSQL ${serverVersion(server)}` : ''}`;
  });
  for (const line of lines) terminal.say(line);
  return !answers.some((answer) => typeof answer === 'string');
}

/** Formats `server_version`, for example as 15.4. */
function serverVersion(number: number): string {
  const major = Math.floor(number / 10_000);
  if (major >= 10) return `${major}.${number % 10_000}`;
  return `${major}.${Math.floor(number / 100) % 100}.${number % 100}`;
}

function chosen(view: ClusterView, names: readonly string[]): readonly Member[] {
  const unknown = names.find((name) => !view.members.some((member) => member.name === name));
  if (unknown !== undefined) throw new CtlError(`${unknown} is not a member of cluster`);
  return view.members.filter(({ name }) => names.length === 0 || names.includes(name));
}
