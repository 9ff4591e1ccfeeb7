/** The route with which `tenurectl` replaces a record in etcd that the daemons read. */
import { z } from 'zod';
import { messageOf } from '../base/errors.ts';
import { type Operator, reply } from './operator.ts';
import { type Route, withSchema } from './route.ts';

const Write = z.object({
  record: z.record(z.string(), z.unknown(), 'record must be an object'),
  modRevision: z.int('modRevision must be the revision of the key, or 0 if it is absent'),
});

export interface Texts {
  readonly title: string;
  readonly written: (record: Readonly<Record<string, unknown>>) => string;
}

export function recordRoute(
  key: 'upgrade' | 'restore' | 'expected' | 'silences',
  { title, written }: Texts,
): Route {
  return {
    kind: 'write',
    method: 'PUT',
    path: `/api/db/keys/${key}`,
    summary: `Replace the record of the ${title} unless it has changed (used by tenurectl)`,
    handle: withSchema(Write, async ({ [key]: store }: Operator, { record, modRevision }) => {
      try {
        return (await store.replace(record, modRevision))
          ? reply(200, written(record))
          : reply(409, `the ${key} record has changed`);
      } catch (error) {
        return reply(error instanceof TypeError ? 400 : 503, messageOf(error));
      }
    }),
    responses: {
      200: 'The record was written.',
      400: 'A field is missing or invalid.',
      409: 'The record has another revision.',
      503: 'This member cannot write to etcd.',
    },
  };
}
