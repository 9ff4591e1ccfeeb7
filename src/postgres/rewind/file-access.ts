/** Finds the files at which pg_rewind would fail after it has begun to change the data directory. */
import { chmod, stat } from 'node:fs/promises';
import { relative } from 'node:path';
import { escapeLiteral } from 'pg';
import { succeeds } from '../../base/attempt.ts';
import { messageOf } from '../../base/errors.ts';
import { chownAdvice } from '../../base/system-commands.ts';
import { currentUserName } from '../../base/users/account.ts';
import type { InaccessibleFile } from '../../protocol/diagnostics.ts';
import { PostgresError } from '../postgres.ts';
import { inaccessibleFiles, isOwnReadOnly } from '../provision/inaccessible-files.ts';
import { serverError } from '../sql/server-errors.ts';
import type { RewindRequest } from './pg-rewind.ts';

/** Opens the files as pg_rewind does. It skips those of relations, which are many and which the server has created. */
const OPEN_FILES = `WITH RECURSIVE files AS (
    SELECT '.' AS path, true AS isdir, 0::bigint AS size
    UNION ALL
    SELECT path || '/' || name, entry.isdir, entry.size
    FROM (SELECT path FROM files WHERE isdir OFFSET 0) AS folder,
      LATERAL (SELECT name FROM pg_ls_dir(path, true, false) AS name
        WHERE path !~ '/([0-9]+|global)$' OR name !~ '^[0-9]+(_[a-z]+)?([.][0-9]+)?$' OFFSET 0) AS names,
      pg_stat_file(path || '/' || name, true) AS entry)
  SELECT count(pg_read_binary_file(path, 0, 0, true)) AS answer FROM files WHERE NOT isdir AND size > 0`;

/** Null: none is known. A search that cannot run does not prevent the rewind. */
export async function whyFilesPreventRewind(request: RewindRequest): Promise<string | null> {
  const reasons = await Promise.all([inTarget(request), inSource(request)]);
  return reasons.filter((one) => one !== null).join('; ') || null;
}

async function inSource({ source }: RewindRequest): Promise<string | null> {
  try {
    await source.query(OPEN_FILES);
    return null;
  } catch (thrown) {
    if (!(thrown instanceof PostgresError)) throw thrown;
    const error = serverError(thrown);
    if (error?.code !== '42501' || !/^(genfile|fd)\.c$/.test(error.file ?? '')) return null;
    return `the file list of ${source.upstream.name} has an entry that its PostgreSQL may not read (${error.message}); on ${source.upstream.name}, chown it to the owner of the data directory`;
  }
}

async function inTarget(request: RewindRequest): Promise<string | null> {
  const { parts } = request;
  const found = await inaccessibleFiles(parts).catch((error: unknown) => {
    parts.log('warning', `cannot check the permissions in the data directory: ${messageOf(error)}`);
    return [];
  });
  for (const file of found) {
    const { path, owned } = file;
    if (isOwnReadOnly(file) && (await makeWritable(path))) continue;
    if (!file.directory && !(await wouldBeOverwritten(request, file))) continue;
    const user = currentUserName();
    const remedy = owned ? `run: chmod -R u+rwX ${path}` : chownAdvice(`chown -R ${user}: ${path}`);
    return `${user} may not write ${path}; ${remedy}`;
  }
  return null;
}

function makeWritable(path: string): Promise<boolean> {
  return succeeds(stat(path).then(({ mode }) => chmod(path, mode | 0o200)));
}

/** pg_rewind deletes a file that the source lacks, which needs no permission on the file. */
async function wouldBeOverwritten(
  { parts, source }: RewindRequest,
  { path }: InaccessibleFile,
): Promise<boolean> {
  const name = escapeLiteral(relative(parts.places.dataDir, path));
  const answer = await source
    .query(`SELECT (pg_stat_file(${name}, true)).size IS NOT NULL AS answer`)
    .catch(() => null);
  return answer !== 'f';
}
