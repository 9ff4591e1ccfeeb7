/** `PUT /api/db/keys/procedure`: writes the record of a maintenance procedure for `tenurectl`. */
import { z } from 'zod';
import { messageOf } from '../../base/errors.ts';
import { type Operator, reply } from '../operator.ts';
import { withSchema } from '../route.ts';

const Body = z.object({
  modRevision: z.int('modRevision must be the revision of the key, or 0 if it is absent'),
  running: z.boolean('running must be true or false'),
  record: z
    .object({
      kind: z.string(),
      title: z.string(),
      command: z.string(),
      startedAt: z.string(),
      runner: z.string(),
      progress: z.string(),
      members: z.object({ done: z.int(), total: z.int() }).optional(),
      withoutReads: z.string().optional(),
      state: z.unknown(),
    })
    .nullish(),
});

export const putProcedure = withSchema(Body, async ({ writeProcedure }: Operator, write) => {
  try {
    const modRevision = await writeProcedure(write);
    return modRevision === null
      ? reply(409, 'the procedure has changed')
      : reply(200, { modRevision });
  } catch (error) {
    return reply(503, `this member cannot write to etcd: ${messageOf(error)}`);
  }
});
