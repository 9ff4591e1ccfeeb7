/**
 * What `init --restore-from` must know before it copies anything. It is an annotation of the newest backup, so it is
 * encrypted and expired with the backups, and can follow a change of the settings without a new backup.
 */

import { deflateSync, inflateSync } from 'node:zlib';
import * as z from 'zod';
import type { Tree } from '../base/objects.ts';
import { sharedBackup } from '../config/cluster-backup.ts';
import type { Config } from '../config/config.ts';
import { overlay } from '../config/merge.ts';
import { type Query, readRequirements, requirementsSchema } from '../postgres/requirements/read.ts';
import { DEFAULT_LOGIN_MS } from '../postgres/sql/session.ts';
import { ANNOTATIONS, type Backup } from './catalog.ts';
import type { Connect } from './isolated-server.ts';
import { localSession } from './local-server.ts';
import type { PgBackRest } from './pgbackrest.ts';
import type { Task } from './task.ts';

/** Linux limits one variable to 128 kB. */
const MAX_ENCODED = 120_000;
const MAX_DECODED = 8 * 1024 ** 2;

const tree = z.record(z.string(), z.unknown());
const lines = z.array(z.string()).readonly().optional();

const recordSchema = z.object({
  scope: z.string(),
  dynamic: tree,
  /** `tenure.backup` as written, wherever that was. */
  backup: tree,
  /** From the member's own file. */
  rules: z.object({ pg_hba: lines, pg_ident: lines }),
  roles: z.object({
    superuser: z.string(),
    replication: z.string(),
    rewind: z.string().optional(),
  }),
  requirements: requirementsSchema,
});

export type ClusterRecord = z.infer<typeof recordSchema>;

/** The record of the last of these backups that has a readable one. */
export function newestRecord(backups: readonly Backup[]): ClusterRecord | undefined {
  for (const { record } of backups.toReversed())
    try {
      const packed = Buffer.from(record ?? '', 'base64url');
      const text = inflateSync(packed, { maxOutputLength: MAX_DECODED }).toString();
      return recordSchema.parse(JSON.parse(text));
    } catch {
      // Earlier releases wrote none, and the backup's own files stand in.
    }
  return undefined;
}

export function queryThrough(connect: Connect, usual: string): Query {
  return (sql, database = usual) =>
    connect(database, async (session) =>
      (await session.query(sql, DEFAULT_LOGIN_MS)).map((row) => Object.values(row)),
    );
}

/** Must not run beside a backup job on another member, because both rewrite backup.info. */
export async function recordCluster(
  task: Task,
  { config, dynamic }: { readonly config: Config; readonly dynamic: Tree },
  tool: PgBackRest,
  backup: Backup,
): Promise<void> {
  // The other site's backup keeps that site's record, which also tells retention whose backup it is.
  if ((newestRecord([backup])?.scope ?? config.scope) !== config.scope) return;
  const { authentication: users, pg_hba, pg_hba_primary, pg_ident, database } = config.postgresql;
  const connect: Connect = async (name, work) => {
    const postgresql = { ...config.postgresql, database: name };
    using session = localSession(task, { ...config, postgresql });
    return await work(session);
  };
  const requirements = await readRequirements(queryThrough(connect, database));
  const record: ClusterRecord = {
    scope: config.scope,
    dynamic,
    backup: overlay(sharedBackup(dynamic) ?? {}, config.typedBackup ?? {}),
    rules: { pg_hba: pg_hba_primary ?? pg_hba, pg_ident },
    roles: {
      superuser: users.superuser.username,
      replication: users.replication.username,
      rewind: users.rewind?.username,
    },
    // A server that is just stopping must not replace a complete list.
    requirements:
      requirements.unknown.length > 0
        ? (newestRecord([backup])?.requirements ?? requirements)
        : requirements,
  };
  const text = deflateSync(JSON.stringify(record)).toString('base64url');
  if (text === backup.record) return;
  if (text.length > MAX_ENCODED) throw new Error('they are too large');
  // As a variable, it stays out of the process list.
  const env = { PGBACKREST_ANNOTATION: `${ANNOTATIONS.cluster}=${text}` };
  await tool.run(task, ['annotate'], { set: backup.label }, { env });
}
