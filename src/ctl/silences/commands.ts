/** `tenurectl silence add`, `list` and `remove`. Each change also deletes the expired silences. */
import { parseDuration } from '../../config/schema/values.ts';
import { MAX_SILENCE_TEXT, MAX_SILENCES, type Silence } from '../../core/model/health-lists.ts';
import type { ClusterView } from '../../core/model/model.ts';
import { parseInstant } from '../../core/model/schedule.ts';
import { FINDING_IDS, kindOf } from '../../health/checks/index.ts';
import { hexEscape } from '../../health/remedies.ts';
import { silenceOf } from '../../health/silences.ts';
import { clusterStatusOf } from '../../peers/member-status.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { Session } from '../../procedures/session.ts';
import type { Finding } from '../../protocol/health.ts';
import { silencesInForce } from '../../protocol/silences.ts';
import { type Format, printRows } from '../formats.ts';
import { memberNames, readCluster, updateList } from '../health-lists.ts';
import { leaderFirst } from '../member-selection.ts';
import { parseWhen } from '../scheduled-time.ts';

const MAX_DAYS = 366;

type Selection = Pick<Silence, 'member' | 'subject'>;

export interface AddOptions extends Selection {
  readonly reason: string;
  readonly for?: string;
  readonly until?: string;
}

/** The status is at most a few seconds old. */
const STATUS_AGE_MS = 60_000;

const inForce = ({ silences }: ClusterView, now: number): Silence[] =>
  silencesInForce(silences?.silences, now);

/** The daemons end a silence by the cluster's time, so that counts if this machine's clock is wrong. */
async function observe(session: Session) {
  const view = await readCluster(session);
  const [asked] = leaderFirst(view);
  const status = asked && (await clusterStatusOf(session, asked));
  const [own, agreed] = [session.clock.wall().getTime(), Date.parse(status?.collectedAt ?? '')];
  const now = Math.abs(own - agreed) > STATUS_AGE_MS ? agreed : own;
  return { view, now, findings: status?.health?.findings };
}

const titleOf = (id: string, { member, subject }: Selection): string =>
  `${id}${subject === undefined ? '' : ` (${subject})`}${member === undefined ? '' : ` on ${member}`}`;

export async function add(session: Session, id: string, options: AddOptions): Promise<void> {
  const { member, subject, reason } = options;
  checkId(id);
  for (const [option, text] of Object.entries({ reason, member, subject }))
    if (
      text !== undefined &&
      (!text.trim() || text.length > MAX_SILENCE_TEXT || /\p{Cc}/u.test(text))
    )
      throw new CtlError(`--${option} must be one line of 1 to ${MAX_SILENCE_TEXT} characters`);
  const { view, now, findings } = await observe(session);
  const silence = { id, member, subject, reason, until: endOf(options, now) };
  const matches = findings?.some((finding) => silenceOf([silence], finding, now));
  if (member !== undefined && !matches) refuseClusterFinding(id, findings);
  const names = memberNames(view);
  // A witness has findings, but no member key.
  const mayBeWitness = matches ?? view.machineAddresses !== undefined;
  if (member !== undefined && !names.includes(member) && !mayBeWitness)
    throw new CtlError(
      `cluster ${session.scope} has no member ${member}, only ${names.join(', ')}`,
    );
  await updateList(session, 'silences', (current) => {
    const others = inForce(current, now).filter(
      (one) => one.id !== id || one.member !== member || one.subject !== subject,
    );
    if (others.length >= MAX_SILENCES)
      throw new CtlError(`a cluster has at most ${MAX_SILENCES} silences; remove one first`);
    return { silences: [...others, silence] };
  });
  session.terminal.say(`Silenced ${titleOf(id, options)} until ${silence.until}.`);
  if (matches === false) session.terminal.say('No finding matches it at present.');
}

/** @throws CtlError the finding names no member, so a silence for one member would not cover it */
function refuseClusterFinding(id: string, findings: readonly Finding[] = []): void {
  const open = findings.filter((one) => one.id === id && one.member === null);
  if (open.length === 0 && !kindOf(id).cluster) return;
  const subjects = open.flatMap(({ subject }) => (subject ? JSON.stringify(subject) : []));
  const hint = subjects.length > 0 ? `, or use --subject with ${subjects.join(' or ')}` : '';
  throw new CtlError(`${id} is reported for the whole cluster; leave out --member${hint}`);
}

function checkId(id: string): void {
  if (FINDING_IDS.includes(id)) return;
  const [check, name = check] = id.toLowerCase().split('.');
  const similar = FINDING_IDS.filter(
    (one) => one.startsWith(`${check}.`) || one.endsWith(`.${name}`),
  );
  const hint =
    similar.length > 0 ? `similar ids: ${similar.join(', ')}` : 'tenurectl doctor shows the ids';
  throw new CtlError(`no finding has the id ${JSON.stringify(id)}; ${hint}`);
}

function endOf({ for: duration, until = '' }: AddOptions, now: number): string {
  const end = duration === undefined ? timeOf(until) : now + durationOf(duration);
  if (!(end > now)) throw new CtlError('the end of a silence must be in the future');
  if (end > now + MAX_DAYS * 86_400_000)
    throw new CtlError(`a silence lasts at most ${MAX_DAYS} days`);
  return new Date(end).toISOString();
}

function durationOf(text: string): number {
  // A bare number would count seconds, which is rarely meant.
  const ms = /[a-z]$/i.test(text) ? parseDuration(text.replace(/m$/, 'min')) : undefined;
  if (ms !== undefined) return ms;
  throw new CtlError(`--for must be a duration such as 30min, 4h or 7d, not "${text}"`);
}

function timeOf(text: string): number {
  if (parseInstant(text).kind === 'unreadable' && text.toLowerCase() !== 'now')
    throw new CtlError(`--until must be a time such as 2030-01-31T18:00, not "${text}"`);
  return Date.parse(parseWhen(text) ?? '');
}

export async function list(session: Session, format: Format): Promise<void> {
  const { view, now } = await observe(session);
  const rows = inForce(view, now).map((one) =>
    [one.id, one.member, one.subject, one.until, one.reason].map((text) =>
      text?.replace(/\p{Cc}/gu, hexEscape),
    ),
  );
  const columns = ['Finding', 'Member', 'Subject', 'Until', 'Reason'].map((title) => ({ title }));
  printRows(session.terminal, format, columns, rows);
}

export async function remove(session: Session, id: string, selection: Selection): Promise<void> {
  const isSelected = (one: Silence): boolean => {
    const { member = one.member, subject = one.subject } = selection;
    return one.id === id && one.member === member && one.subject === subject;
  };
  const { now } = await observe(session);
  await updateList(session, 'silences', (view) => {
    const silences = inForce(view, now);
    if (silences.some(isSelected)) return { silences: silences.filter((one) => !isSelected(one)) };
    throw new CtlError(
      `there is no silence for ${titleOf(id, selection)}; see tenurectl silence list`,
    );
  });
  session.terminal.say(`Lifted the silence of ${titleOf(id, selection)}.`);
}
