/** Which findings planned maintenance explains. Pure. */
import { slotName } from '../core/model/names.ts';
import type { ClusterStatus, MemberStatus } from '../protocol/cluster-status.ts';
import type { Finding } from '../protocol/health.ts';
import { mayConfirm } from './checks/copies.ts';
import { kindOf } from './checks/index.ts';
import { hostIn } from './facts.ts';

/** Maintenance that lasts longer has been forgotten. */
const LONGEST_MS = 24 * 3_600_000;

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
    (finding.severity === 'warning' ? kindOf(finding.id).openStep : undefined) ??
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
  const expected = outage ? isSwitching(status) : kindOf(id).workedOnBy?.includes(procedure.kind);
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
  const { causedBy, errorIsFault } = kindOf(id);
  if (id === 'failover.no-primary') return away.find(({ name }) => name === leader?.name)?.text;
  if (causedBy === 'fewer-standbys') {
    const others = members.filter(({ name }) => !away.some((one) => one.name === name));
    const serves = ({ server, replication, state }: MemberStatus): boolean =>
      server !== null && (replication === null || state === 'streaming');
    return others.every(serves) ? away[0]?.text : undefined;
  }
  if (causedBy === 'no-standby') {
    const left = members.filter(
      ({ name }) => name !== leader?.name && !away.some((one) => one.name === name),
    );
    return left.some(mayConfirm) ? undefined : away[0]?.text;
  }
  if (severity === 'error' && errorIsFault) return undefined;
  return away.find(
    (one) =>
      (causedBy === 'server-away' || (one.wholeMachine && causedBy === 'machine-away')) &&
      concerns(finding, one),
  )?.text;
}

/** Some findings are reported on the member that sees the fault, and have the absent one as their subject. */
function concerns({ id, member, subject = '' }: Finding, { name, host }: Absence): boolean {
  if (kindOf(id).subjectIs === 'slot') return subject === slotName(name);
  if (kindOf(id).subjectIs === 'address') return hostIn(subject) === host;
  return (member ?? subject) === name;
}
