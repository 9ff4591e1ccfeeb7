/** Which findings planned maintenance explains. Pure. */
import { slotName } from '../core/model/names.ts';
import type { ClusterStatus, MemberStatus } from '../protocol/cluster-status.ts';
import type { Finding } from '../protocol/health.ts';
import { hostIn } from './facts.ts';

/** Maintenance that lasts longer has been forgotten. */
const LONGEST_MS = 24 * 3_600_000;

const idsOf = (text: string): ReadonlySet<string> => new Set(text.trim().split(/\s+/));

/** Caused by a member whose PostgreSQL is stopped or catching up. */
const SERVER_AWAY = idsOf(`failover.member-down failover.not-streaming failover.lagging
  hba.unreachable slots.idle slots.not-synchronized`);
/** Caused by a machine that is off, or restarts its services. */
const MACHINE_AWAY = idsOf(`failover.drained failover.no-member-key services.stopped
  etcd.voter-down etcd.unreachable poolers.unreachable`);
/** Caused in the cluster by members that are away. */
const FEWER_STANDBYS = idsOf(`failover.no-candidate failover.no-takeover
  failover.no-synchronous-standby failover.zone-unprotected failover.zone-no-candidate`);

/** What each kind of procedure works on while its command runs. */
const WORKED_ON: Readonly<Record<string, ReadonlySet<string>>> = {
  'rolling-restart': idsOf(`settings.pending-restart settings.outdated-binaries
    settings.version-differs services.outdated`),
  upgrade: idsOf('settings.version-differs settings.outdated-binaries'),
  rotate: idsOf('certificates.rotation-unfinished services.outdated'),
  'member-remove': idsOf('etcd.voters'),
};

/** These wait for the operator's `--finish`. */
const OPEN_STEPS: Readonly<Record<string, string>> = {
  'failover.upgrade-open': 'A major upgrade is open',
  'failover.restore-open': 'A restore in place is open',
  'certificates.two-authorities': 'A rotation of the credentials is open',
};

const CLONING: readonly string[] = ['bootstrap', 'clone', 'reinitialize'];
/** The phases of an upgrade or restore in which no primary may run. */
const SWITCHING: readonly string[] = ['converting', 'stopping', 'prepared', 'switched'];

interface Absence {
  readonly name: string;
  readonly host: string | null;
  readonly text: string;
  readonly wholeMachine: boolean;
}

/** One sentence for each piece of maintenance. */
export function maintenanceIn(status: ClusterStatus, now: number): string[] {
  const { procedure, upgrade, restore, members } = status;
  return [
    procedure?.running && `${procedure.title}: ${procedure.progress}`,
    upgrade?.text,
    restore?.text,
    ...members.flatMap((member) => [drainOf(member, now), cloneOf(member)]),
  ].filter((text) => typeof text === 'string');
}

/**
 * @param since when the finding was first seen, epoch ms
 * @param raised it was a fault before the maintenance began; only a drain explains it then
 */
export function explain(
  finding: Finding,
  status: ClusterStatus,
  { now, since = now, raised = false }: { now: number; since?: number; raised?: boolean },
): string | undefined {
  const drains = status.members.flatMap((member) => {
    const text = member.name === status.leader?.name ? null : drainOf(member, now);
    return text === null ? [] : { ...member, text, wholeMachine: true };
  });
  if (raised || now - since > LONGEST_MS) return explainByAbsence(finding, status, drains);
  return (
    OPEN_STEPS[finding.id] ??
    explainByProcedure(finding, status) ??
    explainByAbsence(finding, status, [...drains, ...absences(status)])
  );
}

function drainOf({ name, drained }: MemberStatus, now: number): string | null {
  return now - Date.parse(drained?.since ?? '') < LONGEST_MS ? `${name} is drained` : null;
}

function cloneOf({ name, job, state }: MemberStatus): string | null {
  const clones = CLONING.includes(job?.kind ?? '') || state === 'creating replica';
  return clones ? `${name} is getting its data` : null;
}

function explainByProcedure({ id }: Finding, status: ClusterStatus): string | undefined {
  const { procedure, members } = status;
  const outage = id === 'failover.no-leader' || id === 'failover.no-primary';
  if (outage || id === 'failover.no-candidate') {
    const first = members.find(({ job }) => job?.kind === 'bootstrap');
    if (first) return cloneOf(first) ?? undefined;
  }
  if (!procedure?.running) return undefined;
  const expected = outage ? isSwitching(status) : WORKED_ON[procedure.kind]?.has(id);
  return expected ? procedure.title : undefined;
}

function isSwitching({ procedure, upgrade, restore }: ClusterStatus): boolean {
  const change =
    procedure?.kind === 'upgrade' ? upgrade : procedure?.kind === 'restore' ? restore : undefined;
  return procedure?.running === true && SWITCHING.includes(change?.phase ?? '');
}

function* absences(status: ClusterStatus): Generator<Absence> {
  const { procedure, upgrade, restore, members, leader } = status;
  if (procedure?.running)
    for (const name of procedure.members ?? []) {
      const host = members.find((one) => one.name === name)?.host ?? null;
      yield { name, host, text: procedure.title, wholeMachine: true };
    }
  const change = upgrade ?? restore;
  for (const member of members) {
    // Neither an upgrade nor a restore stops a daemon.
    const waits =
      member.state !== 'unknown' &&
      (isSwitching(status) ||
        (change?.phase === 'switched' &&
          member.role === 'uninitialized' &&
          member.name !== leader?.name));
    const text = cloneOf(member) ?? (waits ? change?.text : undefined);
    if (text !== undefined) yield { ...member, text, wholeMachine: false };
  }
}

function explainByAbsence(
  finding: Finding,
  { members, leader }: ClusterStatus,
  away: readonly Absence[],
): string | undefined {
  const { id, severity } = finding;
  if (id === 'failover.no-primary') return away.find(({ name }) => name === leader?.name)?.text;
  if (FEWER_STANDBYS.has(id)) {
    const others = members.filter(({ name }) => !away.some((one) => one.name === name));
    const serves = ({ server, replication, state }: MemberStatus): boolean =>
      server !== null && (replication === null || state === 'streaming');
    return others.every(serves) ? away[0]?.text : undefined;
  }
  // As errors, they report a disk that fills and a daemon without any etcd.
  if (severity === 'error' && (id === 'slots.idle' || id === 'etcd.unreachable')) return undefined;
  return away.find(
    (one) =>
      (SERVER_AWAY.has(id) || (one.wholeMachine && MACHINE_AWAY.has(id))) && concerns(finding, one),
  )?.text;
}

/** Some findings are reported on the member that sees the fault, and have the absent one as their subject. */
function concerns({ id, member, subject = '' }: Finding, { name, host }: Absence): boolean {
  if (id === 'slots.idle') return subject === slotName(name);
  if (id === 'etcd.unreachable' || id === 'poolers.unreachable') return hostIn(subject) === host;
  return (member ?? subject) === name;
}
