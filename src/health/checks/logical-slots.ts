/** Logical consumers that may have missed changes, that are held up, or that a failover would leave without a slot. */
import { slotName } from '../../core/model/names.ts';
import { parseTags } from '../../core/model/tags.ts';
import type { LogicalSlotFacts } from '../../protocol/diagnostics.ts';
import {
  diagnosticsOf,
  type Facts,
  leaderOf,
  mayBePrimary,
  need,
  type Results,
  statusOf,
  step,
} from '../facts.ts';
import { askWhy, identifier, literal, psql, tenurectl } from '../remedies.ts';

function slotsOf(facts: Facts, member: string | null): LogicalSlotFacts['slots'] {
  const found = diagnosticsOf(facts, member ?? '')?.logicalSlots;
  return found?.known ? found.value.slots : [];
}

/** Whether the slot is a standby's copy of one of the primary's failover slots. */
export function isFailoverCopy(facts: Facts, member: string, slot: string): boolean {
  if (member === leaderOf(facts)) return false;
  return (
    slotsOf(facts, member).some(({ name, synced }) => name === slot && synced) ||
    slotsOf(facts, leaderOf(facts)).some(({ name, failover }) => name === slot && failover)
  );
}

export function* checkLogicalSlots(facts: Facts): Results {
  for (const { name, diagnostics } of facts.members) {
    const fact = diagnostics.known ? diagnostics.value.logicalSlots : diagnostics;
    const relevant = [name, leaderOf(facts) ?? name].some((member) =>
      statusOf(facts, member)?.server?.slots?.some(({ type }) => type === 'logical'),
    );
    if (!fact?.known && !relevant) continue;
    const found = yield* need(
      name,
      fact ?? { known: false, why: 'its daemon is too old to report on logical slots' },
    );
    if (found === null) continue;
    yield* checkLogins(facts, name, found);
    yield* found.inRecovery ? checkCopies(facts, name, found) : checkConsumers(facts, name, found);
  }
}

function* checkConsumers(
  facts: Facts,
  member: string,
  { slots, awaited }: LogicalSlotFacts,
): Results {
  for (const { name, forkFile } of slots)
    if (forkFile !== null)
      yield {
        id: 'slots.consumer-ahead',
        subject: name,
        severity: 'error',
        member,
        problem: `The consumer of logical slot ${name} may have been ahead of the standby that a failover promoted.`,
        impact: 'It may miss committed rows, and have rows that the cluster lacks.',
        remedy: [
          step(
            'If the consumer has not connected since, start it: the error ends if it resumes before the fork.',
          ),
          step(
            'Otherwise resynchronize the consumer or compare its data, then clear the error',
            psql(facts, member, [`COPY (SELECT WHERE false) TO ${literal(forkFile)}`]),
          ),
        ],
      };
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
  for (const { name, failover, usable } of slotsOf(facts, leaderOf(facts)))
    if (failover && usable && !slots.some((copy) => copy.name === name && copy.usable))
      yield {
        id: 'slots.not-synchronized',
        subject: name,
        severity: 'warning',
        member,
        problem: `${member} has no usable copy of failover slot ${name}.`,
        impact: 'A failover to this member loses the slot, and a switchover is refused.',
        remedy: nostream
          ? [step('A nostream member keeps no copies. Tag it nofailover too.')]
          : [
              step(
                "A new copy becomes usable once the consumer advances. If it does not, see PostgreSQL's log.",
              ),
              step(
                'If the consumer is idle or this standby cascades, copy the slot with a restart',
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
