/** Replication slots that are unusable, or retain WAL for a consumer that is not connected. */

import { SITE_SLOT, slotName } from '../../core/model/names.ts';
import { isLasting } from '../../core/slots/consumer-slots.ts';
import { IDLE_SLOT_BYTES } from '../../core/slots/idle-slots.ts';
import type { SlotStatus } from '../../protocol/cluster-status.ts';
import { SLOT_WAS_LOST, UNUSABLE_LOGICAL_SLOT } from '../../protocol/problem-texts.ts';
import { sizeText } from '../../protocol/resources.ts';
import {
  diagnosticsOf,
  type Facts,
  need,
  type Results,
  type Step,
  statusOf,
  step,
} from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { askWhy, editConfig, literal, psql } from '../remedies.ts';
import { releaseInitialCopy, repeatInitialCopy } from './initial-copies.ts';
import { checkLogicalSlots, finishImport, followsPrimary, replaceSlot } from './logical-slots.ts';
import { checkSlotCount } from './replication-limits.ts';

export const SLOTS_FINDINGS: FindingKinds = {
  'slots.consumer-ahead': {},
  'slots.consumers-wait': {},
  'slots.idle': { causedBy: 'server-away', errorIsFault: true, subjectIs: 'slot' },
  'slots.logical-unusable': {},
  'slots.lost': {},
  'slots.near-limit': {},
  'slots.not-synchronized': { causedBy: 'server-away' },
  'slots.sync-login': {},
};

export function* checkSlots(facts: Facts): Results {
  yield* checkLogicalSlots(facts);
  yield* checkSlotCount(facts);
  for (const { name, server, stale } of (yield* need(null, facts.status))?.members ?? []) {
    if (!server?.slots) yield { member: name, reason: stale ?? 'it does not report its slots' };
    for (const problem of facts.status.known ? facts.status.value.problems : []) {
      const remedy = remedyFor(facts, name, problem);
      if (remedy !== null)
        yield {
          id: 'slots.logical-unusable',
          severity: 'error',
          member: name,
          problem: `${problem}.`,
          impact: 'Its consumer receives no changes.',
          remedy,
        };
    }
    for (const slot of server?.slots ?? [])
      if (!slot.active) yield* checkSlot(facts, name, slot, server?.walDisk?.freeBytes);
  }
}

/** Null: the problem is not about one of this member's logical slots. */
function remedyFor(facts: Facts, member: string, problem: string): Step[] | null {
  if (problem.startsWith(`${member}: ${UNUSABLE_LOGICAL_SLOT} `))
    return recreateSlot(facts, member, problem);
  const [before, after] = [`${member}: logical slot `, ` ${SLOT_WAS_LOST}`];
  if (!problem.startsWith(before) || !problem.endsWith(after)) return null;
  const name = problem.slice(before.length, -after.length);
  // The leader forgets the loss when an HA cycle finds a slot of that name.
  const loopWaitMs = diagnosticsOf(facts, member)?.policy.timing.loopWaitMs ?? 10_000;
  return [
    ...(repeatInitialCopy(name) ?? replaceSlot(facts, member, { name, failover: false }, false)),
    step(
      `Only if ${name} is no longer needed, clear the error with a temporary slot of that name`,
      psql(facts, member, [
        `SELECT pg_create_physical_replication_slot(${literal(name)}, false, true)`,
        `SELECT pg_sleep(${Math.ceil(loopWaitMs / 1000) + 5})`,
      ]),
    ),
  ];
}

function recreateSlot(facts: Facts, member: string, problem: string): Step[] {
  // Every member has the same entries, from the dynamic configuration.
  const configured =
    facts.logicalSlots ??
    facts.members.flatMap(({ name }) => diagnosticsOf(facts, name)?.policy.logicalSlots ?? []);
  const slot = configured.find(({ name }) => problem.includes(`${UNUSABLE_LOGICAL_SLOT} ${name} `));
  const server = statusOf(facts, member)?.server;
  const failover = (server?.version ?? 0) >= 170_000;
  return [
    step(
      `An upgrade, a restore or a rollback loses the slot. For other causes, see the log of ${member}.`,
    ),
    ...replaceSlot(facts, member, { name: '', ...slot, failover }, problem.endsWith('invalidated')),
  ];
}

function* checkSlot(
  facts: Facts,
  member: string,
  { name, type, lost, retainedBytes }: SlotStatus,
  freeBytes = Number.POSITIVE_INFINITY,
): Results {
  const isLogicalOnPrimary = type === 'logical' && !statusOf(facts, member)?.server?.inRecovery;
  const expected =
    // A site that has just stopped still has this slot, although its configuration no longer asks for it.
    (name === SITE_SLOT && facts.otherSite !== undefined) ||
    ownerOf(facts, name) !== undefined ||
    // The slot of an initial copy is inactive until all rows are copied.
    (isLogicalOnPrimary && !isLasting(name)) ||
    // checkLogicalSlots reports the member whose answer is missing.
    followsPrimary(facts, member, name) !== false ||
    diagnosticsOf(facts, member)?.policy.expectedSlots.includes(name);
  const remedy = releaseSlot(facts, member, name);
  const reported = `${member}: ${UNUSABLE_LOGICAL_SLOT} ${name} is invalidated`;
  if (facts.status.known && facts.status.value.problems.includes(reported)) return;
  if (lost)
    return yield {
      id: 'slots.lost',
      subject: name,
      severity: isLogicalOnPrimary ? 'error' : 'warning',
      member,
      problem: `Replication slot ${name} is invalidated.`,
      impact: 'Its consumer cannot continue from this slot.',
      remedy,
    };
  if (retainedBytes === null) return;
  const fillsDisk = retainedBytes > freeBytes;
  // Standbys keep inactive copies of the expected slots, and advance them.
  if (fillsDisk || retainedBytes >= IDLE_SLOT_BYTES || expected === false)
    yield {
      id: 'slots.idle',
      subject: name,
      severity: fillsDisk ? 'error' : 'warning',
      member,
      problem: `Replication slot ${name} is inactive and retains ${sizeText(retainedBytes)} of WAL${fillsDisk ? `; ${sizeText(freeBytes)} are free` : ''}.`,
      impact: 'pg_wal grows until max_slot_wal_keep_size is reached or the disk is full.',
      remedy,
    };
  else if (expected === undefined)
    yield {
      member,
      reason: `without its diagnostics, it is unknown whether the inactive slot ${name} is configured`,
    };
}

const ownerOf = ({ members }: Facts, slot: string): string | undefined =>
  members.find(({ name }) => slotName(name) === slot)?.name;

/** The steps after which a slot holds back neither WAL nor VACUUM. */
export function releaseSlot(facts: Facts, member: string, name: string): Step[] {
  const owner = ownerOf(facts, name);
  if (owner !== undefined) return [step(`Make ${owner} stream again.`), askWhy(facts)];
  if (name === SITE_SLOT && facts.otherSite !== undefined)
    return [
      step(
        'This slot keeps WAL for the other site. Make that site stream again; the findings about the sites say how. Only tenurectl remove-site gives the slot up.',
      ),
    ];
  const isCopy = followsPrimary(facts, member, name);
  const advice = `Check its consumer, and PostgreSQL's log on ${member}.`;
  if (isCopy) return [step(`This copy follows the primary's slot. ${advice}`)];
  const finish = finishImport(facts, member, name);
  if (finish !== null) return [finish];
  if (!isLasting(name)) return releaseInitialCopy(facts, member, name);
  const expected = diagnosticsOf(facts, member)?.policy.expectedSlots.includes(name);
  const active = statusOf(facts, member)?.server?.slots?.some(
    (one) => one.name === name && one.active,
  );
  const remove = step(
    `If ${name} is listed under slots and no longer needed, remove it there`,
    editConfig(facts),
  );
  const drop = step(
    active
      ? `Let the consumer of ${name} catch up, or stop it for good and drop the slot on ${member}`
      : `If its consumer will not return, drop the slot on ${member}`,
    psql(facts, member, [`SELECT pg_drop_replication_slot(${literal(name)})`]),
  );
  const doubt = step(`If the primary has a slot ${name} too, this one may be its copy. ${advice}`);
  return [...(isCopy === undefined ? [doubt] : []), ...(expected ? [remove] : []), drop];
}
