/** Until the stanza is upgraded, pgBackRest would restore a backup from before a major upgrade. */
import * as z from 'zod';
import { run } from '../exec/run.ts';
import { shellWords } from '../exec/tool-options.ts';
import type { CustomMethod } from '../options.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';

const INFO = { timeoutMs: 60_000, keptBytes: 16 * 1024 ** 2 };

const infoSchema = z.tuple([
  z.object({
    db: z.array(z.object({ id: z.number(), 'system-id': z.number(), version: z.string() })),
    backup: z.array(z.object({ database: z.object({ id: z.number() }) })),
  }),
]);

/**
 * A repository that cannot be read is left to the restore, which names the cause and whose copy is checked too.
 * @throws PostgresError the newest backup is of another database system
 */
export async function refuseOtherSystem(
  { clock }: Pick<Parts, 'clock'>,
  { name, infoCommand = '' }: CustomMethod,
  systemIdentifier: string | null,
  signal: AbortSignal,
): Promise<void> {
  const [file, ...args] = shellWords(infoCommand);
  if (file === undefined || systemIdentifier === null) return;
  const { stdout } = await run({ file, args, clock, signal, own: true, ...INFO });
  const system = newestSystem(stdout);
  // Both identifiers are rounded to the 53 bits of a JSON number.
  if (system !== undefined && system['system-id'] !== Number(systemIdentifier))
    throw new PostgresError(
      `${name}: the newest backup is of another database system, on PostgreSQL ${system.version}`,
    );
}

function newestSystem(json: string): z.infer<typeof infoSchema>[0]['db'][number] | undefined {
  try {
    const [{ db, backup }] = infoSchema.parse(JSON.parse(json));
    return db.find(({ id }) => id === backup.at(-1)?.database.id);
  } catch {
    return undefined;
  }
}
