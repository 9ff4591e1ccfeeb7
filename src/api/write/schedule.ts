/** The `schedule` of a restart and the `scheduled_at` of a switchover, with their errors (C-3.6). */
import { z } from 'zod';
import { parseInstant } from '../../core/model/schedule.ts';
import { type Reply, reply } from '../operator.ts';

type Instant = ReturnType<typeof parseInstant>;

export const Timestamp = z
  .unknown()
  .meta({ type: 'string', description: 'A future time in ISO 8601, with a time zone.' });

export function instantOf(value: unknown): Instant {
  return parseInstant(typeof value === 'string' ? value : '');
}

/** The time as it is stored, or the refusal. Not part of the schema: Patroni checks for a pause first. */
export function checkSchedule(instant: Instant, action: string, wallNow: number): string | Reply {
  if (instant.kind === 'no zone')
    return reply(400, `Timezone information is mandatory for the scheduled ${action}`);
  if (instant.kind === 'unreadable')
    return reply(
      422,
      'Unable to parse scheduled timestamp. It should be in an unambiguous format, e.g. ISO 8601',
    );
  if (instant.epochMs < wallNow) return reply(422, `Cannot schedule ${action} in the past`);
  return instant.iso;
}
