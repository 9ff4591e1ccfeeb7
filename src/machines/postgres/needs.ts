/** What a joining machine must have under the cluster's present configuration. */
import * as z from 'zod';
import { requirementsSchema } from '../../postgres/requirements/read.ts';

export const needsSchema = z.object({
  postgres: requirementsSchema,
  /** The version of each collation in use. */
  collations: z.record(z.string(), z.string()),
  tablespaces: z.array(z.object({ name: z.string(), path: z.string(), bytes: z.number() })),
  /** By the setting that names them. */
  programs: z.record(z.string(), z.string()),
  files: z.record(z.string(), z.string()),
  /** Paths that the daemon must be able to write to, by the setting that names them. */
  writable: z.record(z.string(), z.string()),
  backup: z
    .object({
      repository: z.string(),
      port: z.int(),
      /** Files by which a mount of the repository is recognized. Absent: it is no directory of the machines. */
      files: z.array(z.string()).optional(),
    })
    .optional(),
});

export type Needs = z.infer<typeof needsSchema>;
