/** Logical consumers that may have missed changes, that are held up, or that a failover would leave without a slot. */
import { slotName } from '../../core/model/names.ts';
import { parseTags } from '../../core/model/tags.ts';
import { isLasting, REVERSE_NAME } from '../../core/slots/consumer-slots.ts';
import type { LogicalSlotFacts } from '../../protocol/diagnostics.ts';
import {
  diagnosticsOf,
  type Facts,
  leaderOf,
  mayBePrimary,
  need,
  type Results,
  type Step,
  statusOf,
  step,
} from '../facts.ts';
import { askWhy, identifier, literal, psql, tenurectl } from '../remedies.ts';

function slotsOf(facts: Facts, member: string | null): LogicalSlotFacts['slots'] {
  const found = diagnosticsOf(facts, member ?? '')?.logicalSlots;
  return found?.known ? found.value.slots : [];
}

/** For a consumer's own slot: whether that member's settings protect it. Undefined: it is another kind, or unknown. */
function isProtected(facts: Facts, member: string | null, slot: string): boolean | undefined {
  const policy = diagnosticsOf(facts, member ?? '')?.policy;
  const isListed = policy?.logicalSlots.some(({ name }) => name === slot);
  return isListed || !isLasting(slot) ? undefined : policy?.keepsConsumerSlots;
}

/** Whether the slot is a standby's copy of a failover slot, or of a consumer's own slot. Undefined: unknown. */
export function followsPrimary(facts: Facts, member: string, slot: string): boolean | undefined {
  const leader = leaderOf(facts);
  if (member === leader) return false;
  const own = slotsOf(facts, member).find(({ name }) => name === slot);
  const source = slotsOf(facts, leader).find(({ name }) => name === slot);
  if (own?.synced || source?.failover || (own?.managed && isProtected(facts, member, slot)))
    return true;
  const { type } = statusOf(facts, member)?.server?.slots?.find(({ name }) => name === slot) ?? {};
  const haveAnswered = [member, leader ?? member].every(
    (name) => diagnosticsOf(facts, name)?.logicalSlots.known,
  );
  return type === 'logical' && !haveAnswered ? undefined : false;
}

export function* checkLogicalSlots(facts: Facts): Results {
  const relevant = facts.members.some(({ name }) =>
    statusOf(facts, name)?.server?.slots?.some(({ type }) => type === 'logical'),
  );
  for (const { name, diagnostics } of facts.members) {
    const fact = diagnostics.known ? diagnostics.value.logicalSlots : diagnostics;
    if (!fact.known && !relevant) continue;
    const found = yield* need(name, fact);
    if (found === null) continue;
    yield* checkLogins(facts, name, found);
    yield* found.inRecovery ? checkCopies(facts, name, found) : checkConsumers(facts, name, found);
  }
}

type Slot = LogicalSlotFacts['slots'][number];

/** Null: it is not the primary's slot of a reversible import. */
export function finishImport(facts: Facts, member: string, slot: string): Step | null {
  if (member !== leaderOf(facts) || !REVERSE_NAME.test(slot)) return null;
  const { database } = slotsOf(facts, member).find(({ name }) => name === slot) ?? {};
  const text = 'The source of an import follows this slot. To give up the way back to it';
  return database
    ? step(text, tenurectl(facts, 'import', [], ['--finish', '--dbname', database]))
    : step(`${text}, run tenurectl import --finish with its URL.`);
}

/** A consumer that still runs would move the new slot to its former position, and continue without an error. */
export function replaceSlot(
  facts: Facts,
  member: string,
  { name, database, plugin, failover }: Pick<Slot, 'name' | 'failover'> & Partial<Slot>,
  exists: boolean,
): Step[] {
  const finish = finishImport(facts, member, name);
  if (finish !== null) return [finish];
  const text = exists ? 'Drop the slot and create it again' : 'Create the slot again';
  const statements = [
    ...(exists ? [`SELECT pg_drop_replication_slot(${literal(name)})`] : []),
    `SELECT pg_create_logical_replication_slot(${literal(name)}, ${literal(plugin ?? '')}${failover ? ', failover => true' : ''})`,
  ];
  return [
    step(
      'Stop the consumer. On a subscriber, disable the subscription, set its slot_name to NONE, and drop it.',
    ),
    database && plugin ? step(text, psql(facts, member, statements, database)) : step(`${text}.`),
    step(
      'Resynchronize the consumer. On a subscriber, empty the tables and subscribe with create_slot = false.',
    ),
  ];
}

function* checkPosition(facts: Facts, member: string, slot: Slot): Results {
  const { name, forkFile, beyondWal } = slot;
  const finding = { id: 'slots.consumer-ahead', subject: name, severity: 'error', member } as const;
  if (beyondWal)
    yield {
      ...finding,
      problem: `The position of logical slot ${name} is beyond the end of the WAL.`,
      impact: 'The slot skips every commit up to that position, also for a new consumer.',
      remedy: replaceSlot(facts, member, slot, true),
    };
  else if (forkFile !== null)
    yield {
      ...finding,
      problem: `The consumer of logical slot ${name} may have read WAL that the cluster has abandoned, as in a failover.`,
      impact: 'It may miss committed rows, and have rows that the cluster lacks.',
      remedy: [
        step(
          'If the consumer has not connected since, start it: the error ends if it resumes before the fork. Otherwise continue.',
        ),
        ...replaceSlot(facts, member, slot, true),
        step(
          "Only if you have verified the consumer's data instead, clear the error",
          psql(facts, member, [`COPY (SELECT WHERE false) TO ${literal(forkFile)}`]),
        ),
      ],
    };
}

function* checkConsumers(
  facts: Facts,
  member: string,
  { slots, awaited }: LogicalSlotFacts,
): Results {
  for (const slot of slots) yield* checkPosition(facts, member, slot);
  const consumers = slots.filter(({ failover }) => failover).map(({ name }) => name);
  for (const { name, state } of awaited) {
    const owner = facts.members.find((one) => slotName(one.name) === name)?.name;
    yield {
      id: 'slots.consumers-wait',
      subject: name,
      severity: 'error',
      member,
      problem: `synchronized_standby_slots names slot ${name}, which is ${state}.`,
      impact: `The consumers of ${consumers.join(', ')} receive no new changes.`,
      remedy: [
        ...(owner && owner !== member ? [step(`Make ${owner} stream again.`), askWhy(facts)] : []),
        step(
          'If you set synchronized_standby_slots yourself, remove the setting: Tenure then keeps it in step with the members.',
        ),
      ],
    };
  }
}

function* checkCopies(facts: Facts, member: string, { slots }: LogicalSlotFacts): Results {
  if (member === leaderOf(facts) || !mayBePrimary(facts, member)) return;
  const { nostream } = parseTags(statusOf(facts, member)?.tags ?? {});
  const configured = diagnosticsOf(facts, leaderOf(facts) ?? '')?.policy.logicalSlots ?? [];
  const kept = slotsOf(facts, leaderOf(facts)).filter(
    ({ name, failover, managed }) =>
      failover ||
      (managed && configured.some((one) => one.name === name)) ||
      isProtected(facts, leaderOf(facts), name),
  );
  for (const { name, failover, usable, beyondWal } of kept)
    if (usable && !beyondWal && !slots.some((copy) => copy.name === name && copy.usable))
      yield {
        id: 'slots.not-synchronized',
        subject: name,
        severity: 'warning',
        member,
        problem: `${member} has no usable copy of ${failover ? 'failover' : 'logical'} slot ${name}.`,
        impact:
          'Elections prefer a member with a copy. A failover to this one loses the slot, and a switchover is refused.',
        remedy: nostream
          ? [step('A nostream member keeps no copies. Tag it nofailover too.')]
          : [
              step(
                `The daemon restarts ${member} to copy the slot${failover ? ", unless the consumer advances within a minute and PostgreSQL's own copy becomes usable" : ''}. Its log names obstacles after "cannot copy".`,
              ),
              step(
                'To copy the slot now, restart the standby',
                tenurectl(facts, 'restart', [member]),
              ),
            ],
      };
}

function* checkLogins(facts: Facts, member: string, { refusedLogins }: LogicalSlotFacts): Results {
  const user = identifier(diagnosticsOf(facts, member)?.policy.replicationUser ?? '');
  for (const { target, error } of refusedLogins)
    if (mayBePrimary(facts, target))
      yield {
        id: 'slots.sync-login',
        subject: target,
        severity: target === leaderOf(facts) ? 'error' : 'warning',
        member,
        problem: `${member} cannot log in to ${target} to synchronize failover slots: ${error}`,
        impact: `While ${target} is the primary, the copies on ${member} are missing or retain WAL.`,
        remedy: [
          step(
            `Let ${user} connect to the database postgres from every member, in pg_hba and by the CONNECT privilege.`,
          ),
        ],
      };
}
