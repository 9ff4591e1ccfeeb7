/** Damaged data on a member, how far its repair is, and a repair that has just ended. */
import { type DataHealth, describePlaces } from '../../protocol/damage.ts';
import {
  diagnosed,
  type Facts,
  type Finding,
  leaderOf,
  type Results,
  type Step,
  statusOf,
  step,
} from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { tenurectl } from '../remedies.ts';
import { unscanned } from './scans.ts';

/** The status may be open to anyone, and must name no table. */
export const DATA_FINDINGS: FindingKinds = {
  'data.damaged': {
    isConfirmed: true,
    publicProblem: (name) => `The data on ${name} are damaged.`,
    publicImpact:
      'On a primary, queries that need those pages fail or miss rows until a sound standby takes over. A damaged standby gets no reads and takes no backups. tenurectl doctor says whether Tenure is repairing it.',
  },
  'data.not-scanned': {
    publicProblem: (name) => `The data on ${name} have not been scanned for long.`,
    publicImpact: 'Damage to them may go unnoticed until a query reads it.',
  },
  'data.repaired': {
    isConfirmed: true,
    publicProblem: (name) => `The data on ${name} were damaged, and are sound again.`,
    publicImpact: 'Its disk or memory may damage them again.',
  },
};

type Damaged = NonNullable<DataHealth['damaged']>;

export function* checkData(facts: Facts): Results {
  for (const { name, data } of yield* diagnosed(facts)) {
    yield* unscanned(facts, name, data?.scans);
    // The status is more recent than the diagnostics.
    const tags = statusOf(facts, name)?.tags;
    if (data?.damaged && (tags === undefined || tags.damaged === true))
      yield damaged(facts, name, data.damaged);
    if (data?.repaired && tags?.damaged !== true)
      yield {
        id: 'data.repaired',
        severity: 'warning',
        member: name,
        problem: `The data on ${name} were damaged, and have been sound again since ${data.repaired.at}: ${describePlaces(data.repaired.places)}.`,
        impact: 'Whatever damaged them may do so again. This warning ends a day after the repair.',
        remedy: [checkHardware(name)],
      };
  }
}

const checkHardware = (name: string): Step =>
  step(`Check the disk and the memory of ${name}, and its kernel's log for I/O errors.`);

function damaged(facts: Facts, name: string, damage: Damaged): Finding {
  return {
    id: 'data.damaged',
    severity: 'error',
    member: name,
    problem: `The data on ${name} are damaged: ${describePlaces(damage.places)}.`,
    impact:
      name === leaderOf(facts)
        ? 'It is the primary, so queries that need those pages fail or miss rows.'
        : 'It gets no reads, takes no backups, and leads only as the last choice.',
    remedy: [...repairSteps(facts, name, damage), checkHardware(name)],
  };
}

function repairSteps(facts: Facts, name: string, { repair, why }: Damaged): Step[] {
  switch (repair) {
    case 'under-way':
      return [step(`Wait, because ${name} is being repaired: ${why}.`)];
    case 'blocked':
      return [
        step(
          `The repair of ${name} is waiting: ${why}. It continues by itself once that has changed.`,
        ),
      ];
    case 'needs-reinit':
      return [
        step(
          `${name} is not cloned automatically: ${why}. Replace its data with a clone of ${leaderOf(facts)}, which has passed a scan`,
          tenurectl(facts, 'reinit', [name], ['--wait']),
        ),
      ];
    case 'no-sound-copy':
      return [
        step(`Nothing is deleted, because ${why}. Start any member that is down.`),
        step(
          'Rebuild a damaged index with REINDEX. For a table, choose an undamaged backup',
          tenurectl(facts, 'backup list'),
        ),
        step(
          'Restore it beside the cluster with "tenurectl backup restore --in-place --preview --end", and copy the table back, as the runbook shows.',
        ),
      ];
  }
}
