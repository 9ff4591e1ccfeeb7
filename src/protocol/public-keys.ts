/** The body of `GET /api/db/keys`. The values have their formats in etcd, which every release can read. */
import { z } from 'zod';

export const publicKeysSchema = () =>
  z.object({
    namespace: z.string(),
    scope: z.string(),
    revision: z.number(),
    kvs: z.array(
      z.object({
        key: z.string(),
        value: z.string(),
        createRevision: z.number(),
        modRevision: z.number(),
        leaseId: z.string().nullable(),
      }),
    ),
  });

export type PublicKeys = z.infer<ReturnType<typeof publicKeysSchema>>;
