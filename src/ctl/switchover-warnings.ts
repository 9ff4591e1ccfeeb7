/** What a switchover would cost: software and settings that a candidate lacks, unlogged tables and logical slots. */

import { messageOf } from '../base/errors.ts';
import { pollUntil } from '../base/wait.ts';
import { mayLead } from '../core/election/candidacy.ts';
import type { Known } from '../core/model/known.ts';
import type { ClusterView, Member } from '../core/model/model.ts';
import { memberNamed } from '../core/situation.ts';
import { ANSWER_MS, fieldsOf, refusalOf } from '../peers/member-status.ts';
import type { Session } from '../procedures/session.ts';
import {
  collationWarning,
  describeMissing,
  type Inventory,
  inventorySchema,
  lackWarning,
  publishedSoftware,
  unloggedWarning,
} from '../protocol/inventory.ts';
import { aboutSettings } from './switchover-settings.ts';
import { aboutReturningSlots, aboutUnprotectedSlots } from './switchover-slots.ts';

/** For the HA cycle in which a member publishes what it has just found. */
const PUBLISHED_MS = 3000;

export interface Warnings {
  readonly lines: readonly string[];
  /** A member has found something new, so that the best candidate may be another one now. */
  readonly changesRanking: boolean;
}

interface Report {
  readonly member: Member;
  /** Null: it runs Patroni. */
  readonly inventory: Known<Inventory> | null;
}

/**
 * Makes the members read their catalogs anew, so that the leader also chooses by the present facts.
 * @param candidate null: any member that may lead
 */
export async function switchoverWarnings(
  session: Session,
  view: ClusterView,
  candidate: string | null = null,
): Promise<Warnings> {
  const leads = ({ name }: Member): boolean => name === view.leader?.name;
  const asked = view.members.filter(
    (one) => leads(one) || (candidate === null ? mayLead(one) : one.name === candidate),
  );
  const reports = await Promise.all(asked.map((member) => reportOf(session, member)));
  const candidates = reports.filter(({ member }) => !leads(member));
  const isPublished = (now: ClusterView): boolean =>
    candidates.every(({ member, inventory }) => {
      const published = publishedSoftware(memberNamed(now, member.name));
      return (
        !inventory?.known || (published?.length === 0) === (inventory.value.missing.length === 0)
      );
    });
  const changesRanking = !isPublished(view);
  if (changesRanking)
    await pollUntil(
      session.clock,
      { limitMs: PUBLISHED_MS },
      () => session.store.read(),
      isPublished,
    );
  // A standby's catalogs list the unlogged tables too, but may lag.
  const leaderFirst = [...reports.filter(({ member }) => leads(member)), ...candidates];
  const members = candidates.map(({ member }) => member);
  const warnings = [
    ...members.flatMap((member) => collationWarning(member) ?? []),
    ...candidates.flatMap(aboutSoftware),
    ...(await aboutSettings(session, view, reports)),
    ...aboutUnlogged(leaderFirst),
    ...aboutUnprotectedSlots(view, members),
    ...aboutReturningSlots(view, members),
  ];
  return { lines: warnings.map((warning) => `Warning: ${warning}.`), changesRanking };
}

async function reportOf({ members }: Session, member: Member): Promise<Report> {
  if (member.tenure?.missing === undefined) return { member, inventory: null };
  const unknown = (why: string): Report => ({ member, inventory: { known: false, why } });
  const answer = await members.send(member, 'GET', 'api/db/inventory', ANSWER_MS).catch(messageOf);
  if (typeof answer === 'string') return unknown(`${member.name} does not answer: ${answer}`);
  const { data } = inventorySchema().safeParse(fieldsOf(answer.text));
  if (data !== undefined) return { member, inventory: { known: true, value: data } };
  return unknown(refusalOf(member.name, answer).trim());
}

function aboutSoftware({ member, inventory }: Report): string[] {
  if (inventory === null) return [];
  if (!inventory.known)
    return [
      lackWarning(member) ?? `the software of ${member.name} was not checked (${inventory.why})`,
    ];
  const { missing, unknown } = inventory.value;
  return [
    ...missing.map((one) => `on ${member.name}, ${describeMissing(one)}`),
    ...(unknown.length > 0
      ? [`the software of ${member.name} was not checked for ${firstOf(unknown)}`]
      : []),
  ];
}

function aboutUnlogged(reports: readonly Report[]): string[] {
  const known = reports.flatMap(({ inventory }) => (inventory?.known ? inventory.value : []));
  const best = known.find(({ unknown }) => unknown.length === 0) ?? known[0];
  const unchecked = 'unlogged tables, which a switchover empties, were not checked';
  if (best === undefined)
    return reports.some(({ inventory }) => inventory !== null) ? [unchecked] : [];
  return [
    unloggedWarning(best) ?? [],
    best.unknown.length > 0 ? `${unchecked} for ${firstOf(best.unknown)}` : [],
  ].flat();
}

function firstOf([first, ...others]: readonly string[]): string {
  return others.length > 0 ? `${first} and ${others.length} more` : `${first}`;
}
