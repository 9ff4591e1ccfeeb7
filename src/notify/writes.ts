/** Whether applications can write, and how many copies their commits get. Every message says so. Pure. */
import {
  type ClusterStatus,
  hasSynchronousState,
  type MemberStatus,
} from '../protocol/cluster-status.ts';
import type { Content, Writes } from './message.ts';

export interface WriteReport extends Writes {
  readonly text: string;
}

const OUTAGES: readonly string[] = ['failover.no-leader', 'failover.no-primary'];

interface Hindrance {
  readonly work: boolean;
  /** Completes "Writes on db1 …". */
  readonly text: string;
  /** The finding concerns the writes whichever member it names. Otherwise it must name the primary. */
  readonly anyMember?: true;
}

/** The findings that hold up writes although a primary runs, the most serious first. */
const HINDRANCES: Readonly<Record<string, Hindrance>> = {
  'collation.rebuilding': { work: false, text: 'are refused until its indexes are rebuilt' },
  'failover.commits-wait': { work: false, text: 'wait for a standby', anyMember: true },
  'failover.logins-fail': { work: false, text: 'may work only in sessions that are already open' },
  'failover.degraded-primary': { work: true, text: 'are slow' },
  'failover.fault-follows-role': { work: true, text: 'are slow' },
  'data.damaged': { work: true, text: 'work, except where they meet the damage' },
};

const LIST = new Intl.ListFormat('en-GB');
const listed = (members: readonly MemberStatus[]): string =>
  LIST.format(members.map(({ name }) => name));

export const unknownWrites = (why: string): WriteReport => ({
  work: null,
  copies: null,
  text: `Whether writes work, and how many copies new commits have, is unknown: ${why}.`,
});

export function writesOf(status: ClusterStatus): WriteReport {
  const { members, leader, health } = status;
  const standbyLeader = members.find(({ role, server }) => server && role === 'standby_leader');
  if (standbyLeader)
    return {
      work: null,
      copies: null,
      text: 'Writes go to the primary site, and not to this standby cluster.',
    };
  const primaries = members.filter(({ server }) => server?.inRecovery === false);
  const primary = primaries.find(({ name }) => name === leader?.name) ?? primaries[0];
  if (primary === undefined)
    return health?.findings.some(({ id, unverified }) => OUTAGES.includes(id) && !unverified)
      ? { work: false, copies: 0, text: 'Writes fail, because no member runs as the primary.' }
      : unknownWrites(`no primary answers ${status.source}`);
  const { copies, text: copiesText } = copiesOf(primary, members);
  const { work, text } = hindranceOf(status, primary) ?? { work: true, text: 'work' };
  return { work, copies, text: `Writes on ${primary.name} ${text}. ${copiesText}` };
}

function hindranceOf(
  { members, health, synchronousModeStrict }: ClusterStatus,
  primary: MemberStatus,
): Hindrance | undefined {
  if (primary.resources?.reserve?.refuses)
    return { work: false, text: 'are refused, because of a full disk' };
  if (synchronousModeStrict && !members.some(hasSynchronousState))
    return { work: false, text: 'wait for a standby' };
  return Object.entries(HINDRANCES).find(([id, { anyMember }]) =>
    health?.findings.some(
      (one) => one.id === id && !one.unverified && (anyMember || one.member === primary.name),
    ),
  )?.[1];
}

/**
 * The primary lists a standby that has died until its connection times out. A synchronous standby therefore counts only
 * if it says itself that it streams, and one that does not answer makes the number a lower bound.
 */
function copiesOf(
  primary: MemberStatus,
  members: readonly MemberStatus[],
): { readonly copies: number; readonly text: string } {
  const streaming = members.filter(({ server, replication }) => server && replication?.upstream);
  const holders = [primary, ...streaming.filter(hasSynchronousState)];
  const later = streaming.filter((one) => !hasSynchronousState(one));
  const isOpen = members.some((one) => hasSynchronousState(one) && !holders.includes(one));
  const count = holders.length === 1 ? '1 copy' : `${holders.length} copies`;
  const bound = isOpen ? 'at least ' : holders.length === 1 ? 'only ' : '';
  const rest = later.length > 0 ? `, and reach ${listed(later)} later` : '';
  return {
    copies: holders.length,
    text: `New commits have ${bound}${count}, on ${listed(holders)}${rest}.`,
  };
}

/** The sentence comes first, because a phone shows only the first lines. */
export function withWrites<T extends Content>(content: T, { text, ...writes }: WriteReport): T {
  return { ...content, details: [text, ...content.details], writes };
}
