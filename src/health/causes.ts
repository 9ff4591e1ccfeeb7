/** Which findings are only consequences of another one. Pure. */
import { slotName } from '../core/model/names.ts';
import { SERVICE_UNITS } from '../protocol/machine-services.ts';
import { kindOf } from './checks/index.ts';
import { followsFromLockQueue, LOCK_QUEUE } from './checks/lock-queues.ts';
import { followsFromLogins, LOGIN_FAILED } from './checks/logins.ts';
import { dropsLargePackets } from './checks/paths.ts';
import { type Facts, type Finding, hostIn, statusOf, step } from './facts.ts';
import { byKey } from './identity.ts';
import { followsFromIsolation, ISOLATED } from './isolation.ts';
import { isTimeout, SLOW, slowMembers } from './slow-members.ts';

/** As an error, `etcd.unreachable` means that the member may have lost its lease. */
const isLateAnswer = ({ id, severity, problem }: Finding): boolean =>
  id === 'etcd.slow' ||
  (id === 'services.stopped' && problem.endsWith('does not answer.')) ||
  (kindOf(id).isRequest === true && severity === 'warning' && isTimeout(problem));

const isLateRead = (finding: Finding): boolean =>
  finding.id.startsWith('etcd.') && finding.subject !== undefined && isLateAnswer(finding);

export const isSlowEtcd = ({ id, subject }: Finding): boolean =>
  id === 'etcd.slow' && subject === undefined;

/** Whether `finding` tells nothing that `cause` does not. A warning never stands for an error. */
export function explains(facts: Facts, cause: Finding, finding: Finding): boolean {
  if (cause.severity === 'warning' && finding.severity === 'error') return false;
  if (cause.id === SLOW) return followsFromSlowness(facts, finding);
  if (isSlowEtcd(cause)) return isLateRead(finding);
  return isPartOf(cause, finding) || CONSEQUENCES[cause.id]?.(facts, cause, finding) === true;
}

type Follows = (facts: Facts, cause: Finding, finding: Finding) => boolean;

/** Without a standby to promote or to confirm commits, there is no takeover either. */
const lacksStandby: Follows = (_facts, _cause, { id, problem }) =>
  id === 'failover.no-takeover' && /standby(?! cluster)|nofailover/.test(problem);

/** The temporary directory is on the root file system unless it has its own. */
const explainsTemporary: Follows = (_facts, { member, subject }, finding) =>
  finding.id === 'disk.temporary' && finding.member === member && subject === '/';

const lacksRemoteStream: Follows = (_facts, _cause, { id }) => id === 'failover.no-remote-stream';

/** No password or rule helps a login that rejects the server's certificate. */
const rejectsCertificate: Follows = (_facts, cause, { id, member, problem }) =>
  id === LOGIN_FAILED &&
  (member ?? cause.member) === cause.member &&
  /certificate (has expired|is not yet valid)/.test(problem);

/** By the id of the cause. */
const CONSEQUENCES: Readonly<Record<string, Follows>> = {
  'failover.member-down': (facts, { member }, finding) => {
    const { id, subject } = finding;
    if (id === 'slots.idle') return subject === slotName(member ?? '');
    const host = statusOf(facts, member ?? '')?.host;
    if (!host || !isOff(facts, host)) return false;
    if (id === 'etcd.voter-down') return voterHost(facts, subject) === host;
    return id === 'poolers.unreachable' && hostIn(subject) === host;
  },
  'etcd.voter-down': (facts, cause, { id, subject }) =>
    id === 'etcd.unreachable' && hostIn(subject) === voterHost(facts, cause.subject),
  'etcd.no-quorum': (_facts, _cause, { id, subject }) =>
    id === 'etcd.voter-down' || (id === 'etcd.unreachable' && subject !== undefined),
  'failover.degraded-standby': followsFromDegradation,
  // A session that waits for the disk keeps its locks, and cannot be ended.
  'failover.disk-hangs': (_facts, { member }, finding) =>
    finding.id === LOCK_QUEUE ||
    (finding.id === 'failover.member-down' && finding.member === member),
  'failover.commits-wait': (_facts, { member }, finding) =>
    finding.id === 'failover.replay-paused' && finding.member === member,
  // Node.js names no path when a write fails.
  'disk.temporary': (_facts, { member, subject }, { id, problem, ...finding }) =>
    /^(backup|files)\./.test(id) &&
    (finding.member ?? member) === member &&
    (problem.includes(`${subject}/tenure-`) || problem.includes('ENOSPC')),
  'disk.full': explainsTemporary,
  'disk.space': explainsTemporary,
  'etcd.slow-disk': (_facts, _cause, { id }) => id === 'etcd.slow',
  'services.stopped': (facts, { member, subject: unit }, finding) => {
    const { id, subject } = finding;
    if (id === 'failover.member-down')
      return unit === SERVICE_UNITS.daemon && finding.member === member;
    if (id === 'etcd.voter-down') return unit === SERVICE_UNITS.etcd && subject === member;
    return (
      id === 'poolers.unreachable' &&
      (unit === SERVICE_UNITS.pgbouncer || unit === SERVICE_UNITS.haproxy) &&
      hostIn(subject) === statusOf(facts, member ?? '')?.host
    );
  },
  'services.path-fails': (facts, { subject = '' }, finding) =>
    subject.split(' and ').some((name) => isUnreached(facts, name, finding)),
  'services.ports-closed': (facts, { member }, { id, subject }) =>
    id === 'poolers.unreachable' && hostIn(subject) === statusOf(facts, member ?? '')?.host,
  'sites.link-stalled': lacksRemoteStream,
  // After an upgrade, the stanza has the other site's new system identifier.
  'sites.needs-rejoin': (facts, cause, finding) =>
    lacksRemoteStream(facts, cause, finding) ||
    (finding.id === 'backup.member-cannot-archive' &&
      finding.problem.includes('another database system')),
  'sites.no-primary': lacksRemoteStream,
  'failover.no-candidate': lacksStandby,
  'failover.no-synchronous-standby': lacksStandby,
  'failover.single-copy': lacksStandby,
  [ISOLATED]: followsFromIsolation,
  'certificates.expired': rejectsCertificate,
  'certificates.not-yet-valid': rejectsCertificate,
  'certificates.locked-out': followsFromIsolation,
  [LOCK_QUEUE]: followsFromLockQueue,
  [LOGIN_FAILED]: followsFromLogins,
  'hba.replication-rejected': followsFromLogins,
  // These name what holds the connections.
  'connections.near-limit': (_facts, { member, subject }, finding) =>
    subject === 'PostgreSQL' && isFullServer(finding, member),
  'connections.wal-senders': (_facts, { member }, finding) =>
    finding.problem.includes('max_wal_senders') && isFullServer(finding, member),
};

/** A sick machine starts, replays and answers late. A daemon that gives no answer at all has another fault. */
function followsFromDegradation(facts: Facts, { member }: Finding, finding: Finding): boolean {
  if (finding.member !== member) return false;
  if (finding.id === 'failover.member-down')
    return statusOf(facts, member ?? '')?.state !== 'unknown';
  return ['failover.not-streaming', 'failover.lagging'].includes(finding.id);
}

/** Whether the finding only says that a service of this machine cannot be reached. */
function isUnreached(
  facts: Facts,
  name: string,
  { id, member, subject, problem }: Finding,
): boolean {
  // Its ports accept connections and its lease is renewed, as on a machine that is only slow.
  if (id === SLOW)
    return dropsLargePackets(facts, name) && slowMembers(facts).every((one) => one === name);
  if (id === 'failover.api-unreachable') return member === name;
  if (id === 'services.stopped') return member === name && problem.endsWith('does not answer.');
  if (id === 'failover.member-down')
    return member === name && statusOf(facts, name)?.state === 'unknown';
  if (id === 'etcd.voter-down') return voterHost(facts, subject) === statusOf(facts, name)?.host;
  return id === 'poolers.unreachable' && hostIn(subject) === statusOf(facts, name)?.host;
}

const isFullServer = ({ id, subject, member }: Finding, server: string | null): boolean =>
  id === LOGIN_FAILED && subject === 'full-server' && member === server;

function followsFromSlowness(facts: Facts, finding: Finding): boolean {
  const { id, member, subject } = finding;
  const slow = slowMembers(facts);
  if (id === 'failover.member-down') return slow.includes(member ?? '');
  if (id === 'etcd.voter-down')
    return slow.some((name) => statusOf(facts, name)?.host === voterHost(facts, subject));
  if (id === 'failover.no-daemon') return slow.length > 0;
  // The forecast of an election needs the answers of the members.
  if (id === 'failover.no-candidate')
    return facts.members.length > 1 && slow.some((name) => statusOf(facts, name)?.server === null);
  return isLateAnswer(finding);
}

function voterHost({ status }: Facts, name: string | undefined): string | undefined {
  return status.known
    ? status.value.etcd.voters?.find((one) => one.name === name)?.host
    : undefined;
}

function isOff({ status }: Facts, host: string): boolean {
  const there = status.known ? status.value.members.filter((one) => one.host === host) : [];
  return there.length > 0 && there.every(({ state, runs }) => state === 'unknown' && !runs);
}

/**
 * Reduces the findings to one for each cause.
 * @returns also those that were left out
 */
export function byCause(
  facts: Facts,
  found: readonly Finding[],
): { readonly causes: Finding[]; readonly consequences: Finding[] } {
  const slowness = slowCluster(facts, found) ?? slowEtcd(found);
  const all = [...(slowness ? [slowness] : []), ...joinedFindings(found), ...found];
  const effects = new Map(
    all.map((cause) => [cause, all.filter((one) => explains(facts, cause, one))]),
  );
  const consequences = new Set([...effects.values()].flat());
  const causes = all
    .filter((one) => !consequences.has(one))
    .map((cause) => {
      const direct = cause === slowness || cause.id === ISOLATED ? [] : (effects.get(cause) ?? []);
      const ids = direct.flatMap((one) => [one, ...(effects.get(one) ?? [])]).map(({ id }) => id);
      const others = listed(ids.filter((id) => id !== cause.id));
      return others ? { ...cause, impact: `${cause.impact} It also explains ${others}.` } : cause;
    });
  return { causes, consequences: [...consequences] };
}

/** One fault causes these for each of etcd's members, or for each member that sees it. The field is what differs. */
const JOINED: Readonly<Record<string, 'subject' | 'member'>> = {
  'etcd.slow-disk': 'subject',
  'etcd.quota': 'subject',
  'poolers.unreachable': 'member',
};

function isPartOf(joined: Finding, { id, member, subject }: Finding): boolean {
  if (joined.id !== id) return false;
  if (JOINED[id] === 'subject') return joined.subject === undefined && subject !== undefined;
  return JOINED[id] === 'member' && joined.subject === subject && !joined.member && member !== null;
}

function* joinedFindings(found: readonly Finding[]): Generator<Finding> {
  const joinable = found.filter(({ id }) => id in JOINED);
  const keyOf = ({ id, subject }: Finding): string => (JOINED[id] === 'member' ? id + subject : id);
  for (const group of Map.groupBy(joinable, keyOf).values()) {
    const worst = group.find(({ severity }) => severity === 'error') ?? group[0];
    if (worst === undefined || group.length < 2) continue;
    const parts = group.map((one): Finding => {
      const { subject, ...part } = { ...one, member: null, severity: worst.severity };
      return JOINED[one.id] === 'member' ? { ...part, subject } : part;
    });
    yield* byKey(parts).values();
  }
}

const listed = (values: readonly (string | null | undefined)[]): string =>
  [...new Set(values.flatMap((one) => one ?? []))].sort().join(', ');

function slowCluster(facts: Facts, findings: readonly Finding[]): Finding | null {
  const slow = slowMembers(facts);
  if (slow.length === 0) return null;
  const explained = findings.filter((one) => followsFromSlowness(facts, one));
  const others = listed(findings.filter(isLateAnswer).map(({ id }) => id));
  return {
    id: SLOW,
    severity: explained.some(({ severity }) => severity === 'error') ? 'error' : 'warning',
    member: null,
    problem: `Requests to ${listed(slow)} time out, although no lease of theirs has expired.${others && ` The same timeouts explain ${others}.`}`,
    impact:
      'Commits may go on, but the checks cannot confirm that a failover would work. Load balancers may drop a slow member, and a slow leader may be replaced.',
    remedy: [
      step(
        `Look for a shortage of processor time or memory, a slow disk or a slow network, on ${listed(slow)} and on the machine that asks.`,
      ),
    ],
  };
}

function slowEtcd(findings: readonly Finding[]): Finding | null {
  const late = findings.filter(isLateRead);
  const slow = late.filter(({ id }) => id === 'etcd.slow');
  const worst = slow.find(({ severity }) => severity === 'error') ?? slow[0];
  if (worst === undefined || late.length < 2) return null;
  const { id, severity, impact, remedy } = worst;
  const readers = listed(late.map(({ member }) => member ?? 'tenurectl'));
  const problem = `Reads of ${readers} from ${listed(late.map(({ subject }) => subject))} are slow. ${worst.problem}`;
  return { id, severity, member: null, problem, impact, remedy };
}
