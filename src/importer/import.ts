/** Runs one `tenurectl import`, and undoes it if it fails. */

import { parse } from 'node:path';
import { messageOf } from '../base/errors.ts';
import { hostPort } from '../core/model/address.ts';
import type { Credentials } from '../postgres/options.ts';
import { withToolFiles } from '../postgres/sql/client-files.ts';
import { cleanUp, cleanUpAfterFailure, keptNotice } from './cleanup.ts';
import type { Endpoint } from './connection.ts';
import { importPostgres } from './from-postgres.ts';
import { Job, type Operator, printable } from './job.ts';
import { finish, rollBack } from './logical/rollback.ts';
import type { ImportRequest } from './request.ts';
import { parseSourceUrl } from './source-url.ts';
import { importSqlite } from './sqlite/from-sqlite.ts';
import { Target } from './target.ts';

export async function runImport(
  request: ImportRequest,
  operator: Operator,
  { superuser, binDir }: { readonly superuser: Credentials; readonly binDir: string },
): Promise<void> {
  const named =
    request.method === 'sqlite' || request.source === ''
      ? null
      : parseSourceUrl(request.source, process.env, request.password);
  const source = named && { ...named, user: withToolFiles(named.user) };
  // It is the source's. The driver would also send it to the target.
  delete process.env.PGPASSWORD;
  // The driver prints a notice for programmers when it reads ~/.pgpass.
  process.noDeprecation = true;
  const database = request.dbname ?? source?.database ?? parse(request.source).name;
  if (/^(template[01])?$/.test(database) || Buffer.byteLength(database) > 63)
    throw new Error(
      'the target database needs a name of 1 to 63 bytes and must not be a template; use --dbname',
    );
  const job = new Job(operator);
  let target: Target | undefined;
  try {
    target = await Target.lock(job, withToolFiles(superuser), database);
    // A dry run that was killed leaves it.
    await target.dropRehearsal();
    if (request.finish) return await finish(job, source, target);
    if (request.rollback && source) return await rollBack(job, request, source, target);
    if (!request.cleanup) return await importInto(job, { binDir, ...request }, source, target);
    const discarded = await cleanUp(job, target, source);
    job.say(
      discarded
        ? 'The unfinished import was removed'
        : `Database "${database}" holds no unfinished import`,
    );
  } catch (error) {
    job.close();
    const logical = request.method === 'logical';
    const sentences = [messageOf(error)];
    if (target?.state === 'finished') sentences.push(keptNotice(logical));
    else if (target !== undefined && target.state !== 'untouched')
      sentences.push(await cleanUpAfterFailure(operator, target, logical ? source : null));
    throw new Error(printable(sentences.join('. ')), { cause: error });
  } finally {
    job.close();
  }
}

async function importInto(
  job: Job,
  request: ImportRequest,
  source: Endpoint | null,
  target: Target,
): Promise<void> {
  const started = job.clock.now();
  const { admin, database } = target;
  await target.requireUsable(request.dataOnly === true);
  const { host, port } = admin.endpoint;
  job.say(
    `Target: database "${database}" at ${hostPort(host, port)}, PostgreSQL ${await admin.majorVersion()}`,
  );
  if (source !== null) await importPostgres(job, request, source, target);
  else await importSqlite(job, request, target);
  if (request.dryRun) return job.say('The checks passed; nothing was changed');
  await job.step('Waiting for the replicas', () => target.replicated());
  job.say(
    `Imported database "${database}" in ${job.secondsSince(started)}; all rows are identical`,
  );
}
