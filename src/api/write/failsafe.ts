/** `POST /failsafe`: a leader that cannot reach etcd asks to remain the primary (C-3.6, C-5.4). */

import { z } from 'zod';
import { isObject } from '../../base/objects.ts';
import { standbyLsn } from '../../core/model/wal-position.ts';
import { servingPostgres } from '../facts.ts';
import type { Operator, Reply } from '../operator.ts';
import { withSchema } from '../route.ts';

const NO_NAME = 'name is required and must be the name of the leader';

/** Only the name is essential. Other invalid fields are ignored, because a refusal demotes the leader. */
const FailsafeBody = z.object({
  name: z.string(NO_NAME).min(1, NO_NAME).describe('The leader.'),
  slots: z
    .unknown()
    .meta({ type: 'object', description: 'The LSN of each replication slot, in bytes.' })
    .transform(positionsOf)
    .optional(),
  tenure: z
    .object({ ttl_ms: z.number().positive().max(86_400_000) })
    .nullable()
    .catch(null)
    .optional()
    .describe("The leader's ttl. Patroni does not send it."),
});

export const agree = withSchema(FailsafeBody, answerLeader);

async function answerLeader(
  operator: Pick<Operator, 'agree' | 'snapshot'>,
  { name, slots = {}, tenure }: z.output<typeof FailsafeBody>,
): Promise<Reply> {
  const refusal = await operator.agree({ leader: name, ttlMs: tenure?.ttl_ms ?? null, slots });
  if (refusal !== null) return { status: refusal.status, body: refusal.text };
  const sql = servingPostgres(operator.snapshot());
  const position = sql === null ? 0 : standbyLsn(sql);
  return { status: 200, body: 'Accepted', headers: position === 0 ? {} : { lsn: `${position}` } };
}

/** Drops values that are not integers, so that slots advance only to reported positions. */
function positionsOf(slots: unknown): Readonly<Record<string, number>> {
  if (!isObject(slots)) return {};
  const positions = Object.entries(slots).filter((entry): entry is [string, number] =>
    Number.isSafeInteger(entry[1]),
  );
  return Object.fromEntries(positions);
}
