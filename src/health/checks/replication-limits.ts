/**
 * WAL senders and replication slots that are about to run out. Each candidate is judged by what it would need as the
 * primary. The members share both settings, so only the one with the least room is reported.
 */
import { nameKey, slotName } from '../../core/model/names.ts';
import { parseTags } from '../../core/model/tags.ts';
import type { ReplicationLimits } from '../../protocol/cluster-status.ts';
import {
  diagnosticsOf,
  type Facts,
  leaderOf,
  mayBePrimary,
  type Results,
  type Step,
  statusOf,
  step,
} from '../facts.ts';
import { psql, setParameter, tenurectl } from '../remedies.ts';

/** A clone takes two WAL senders and a temporary slot, and its daemon's queries take a further WAL sender. */
const SPARE = 2;

interface Demand {
  readonly member: string;
  readonly max: number;
  readonly forMembers: number;
  readonly forOthers: number;
}

const spareOf = ({ max, forMembers, forOthers }: Demand): number => max - forMembers - forOthers;

/** Null: every member has enough. Of equals, the leader. */
function tightest(
  facts: Facts,
  demandOf: (member: string, limits: ReplicationLimits) => Omit<Demand, 'member'>,
): Demand | null {
  const isLeader = ({ member }: Demand): number => Number(member === leaderOf(facts));
  const [first] = facts.members
    .flatMap(({ name }) => {
      const limits = statusOf(facts, name)?.server?.replicationLimits;
      return limits && mayBePrimary(facts, name) ? { member: name, ...demandOf(name, limits) } : [];
    })
    .sort((a, b) => spareOf(a) - spareOf(b) || isLeader(b) - isLeader(a));
  return first !== undefined && spareOf(first) < SPARE ? first : null;
}

/** Stopped and cascading members count too: they may stream from the primary at any time. */
function standbysThatMayStream(facts: Facts, primary: string): readonly string[] {
  return facts.members
    .map(({ name }) => name)
    .filter((name) => name !== primary && !parseTags(statusOf(facts, name)?.tags ?? {}).nostream);
}

/** A member that is promoted keeps its own consumers, and gets those of the leader. */
function servers(facts: Facts, member: string): readonly string[] {
  return [...new Set([member, leaderOf(facts) ?? member])];
}

function slotsBesidesMembers(facts: Facts, server: string) {
  return (statusOf(facts, server)?.server?.slots ?? []).filter(
    (slot) => !facts.members.some(({ name }) => slotName(name) === slot.name),
  );
}

function consumersOf(facts: Facts, server: string): number {
  const { senders = [] } = statusOf(facts, server)?.server?.replicationLimits ?? {};
  const connected = senders.filter(
    (sender) => !facts.members.some(({ name }) => nameKey(name) === nameKey(sender)),
  );
  // The consumer of an inactive slot may return. A standby's inactive slots are copies.
  const absent = slotsBesidesMembers(facts, server).filter(({ active, lost }) => !active && !lost);
  return connected.length + (server === leaderOf(facts) ? absent.length : 0);
}

function raise(facts: Facts, setting: string, { forMembers, forOthers }: Demand): Step[] {
  return [
    setParameter(facts, setting, String(2 * (forMembers + forOthers + SPARE))),
    step('Restart the members', tenurectl(facts, 'restart', [], ['--rolling', '--pending'])),
  ];
}

function describe(facts: Facts, setting: string, demand: Demand): string {
  const { member, max, forMembers, forOthers } = demand;
  const subject = member === leaderOf(facts) ? member : `As the primary, ${member}`;
  return `${subject} needs ${forMembers} for the other members, ${forOthers} for consumers and ${SPARE} spare, but ${setting} is ${max}.`;
}

export function* checkWalSenders(facts: Facts): Results {
  const demand = tightest(facts, (member, { maxSenders }) => ({
    max: maxSenders,
    forMembers: standbysThatMayStream(facts, member).length,
    forOthers: servers(facts, member).reduce((sum, server) => sum + consumersOf(facts, server), 0),
  }));
  if (demand === null) return;
  const { member } = demand;
  const isFull = spareOf(demand) <= 0;
  const makeRoom = step(
    'If a member does not stream, first stop one of the consumers',
    psql(facts, member, ['SELECT application_name, client_addr, state FROM pg_stat_replication']),
  );
  yield {
    id: 'connections.wal-senders',
    severity: isFull ? 'error' : 'warning',
    member,
    problem: `WAL senders are running out. ${describe(facts, 'max_wal_senders', demand)}`,
    impact:
      'Without a free WAL sender, a member cannot stream after a switchover or restart, and a clone fails.',
    remedy: [...(isFull ? [makeRoom] : []), ...raise(facts, 'max_wal_senders', demand)],
  };
}

export function* checkSlotCount(facts: Facts): Results {
  const demand = tightest(facts, (member, { maxSlots }) => {
    const configured = diagnosticsOf(facts, member)?.policy.logicalSlots ?? [];
    const present = servers(facts, member).flatMap((server) => slotsBesidesMembers(facts, server));
    return {
      max: maxSlots,
      forMembers: standbysThatMayStream(facts, member).length,
      forOthers: new Set([...configured, ...present].map(({ name }) => name)).size,
    };
  });
  if (demand === null) return;
  yield {
    id: 'slots.near-limit',
    severity: spareOf(demand) <= 0 ? 'error' : 'warning',
    member: demand.member,
    problem: `Replication slots are running out. ${describe(facts, 'max_replication_slots', demand)}`,
    impact: 'Without a free slot, a clone fails, and a new member or consumer gets none.',
    remedy: raise(facts, 'max_replication_slots', demand),
  };
}
