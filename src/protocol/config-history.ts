/** The recorded versions of `/config`, as etcd stores them and `POST /api/db/config/history` returns them. */
import { z } from 'zod';

export const configVersionSchema = () =>
  z.object({
    revision: z.int().describe('The etcd revision at which /config was written.'),
    source: z
      .enum(['read', 'watch', 'writer'])
      .describe(
        'writer: its author recorded it. watch: a daemon saw the write. read: it was found later, and versions before it may be missing.',
      ),
    at: z.string().describe('When it was written, seen or found, by the clock of the recorder.'),
    author: z
      .object({ user: z.string(), from: z.string(), via: z.string() })
      .nullable()
      .describe('Null: unknown.'),
    config: z
      .union([z.record(z.string(), z.unknown()), z.string()])
      .describe('The configuration without its secrets, or the reason why it was not kept.'),
  });

export const configHistorySchema = () =>
  z.object({ versions: z.array(configVersionSchema()).describe('Newest first.') });

export type ConfigVersion = z.infer<ReturnType<typeof configVersionSchema>>;
export type ConfigAuthor = NonNullable<ConfigVersion['author']>;
