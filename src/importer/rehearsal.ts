/** The dry run restores the schema into a temporary database, and creates the roles in a transaction that it rolls back. */
import { escapeLiteral } from 'pg';
import { messageOf } from '../base/errors.ts';
import { removeRehearsal } from './cleanup.ts';
import type { Connection } from './connection.ts';
import { type Transfer, withSchema } from './dump.ts';
import { copyGlobals } from './globals.ts';
import { Replication } from './logical/replication.ts';
import type { RolePlan } from './roles.ts';
import type { Target } from './target.ts';

/** The import creates the roles first. */
const MISSING_ROLE = /^(role ".*"|policy ".*" for table ".*") does not exist/;
/** pg_cron can only be created in cron.database_name, which the checks have compared with the target. */
const CRON =
  /can only create extension in database|(extension "pg_cron"|schema "cron"|relation "cron\..*") does not exist/;
/** Only a superuser may own these, whereas managed services allow others to. */
export const SUPERUSER_ONLY =
  /^permission denied to change owner of (event trigger|foreign-data wrapper)/;

interface Rehearsal {
  readonly source: Connection;
  readonly target: Target;
  readonly roles: RolePlan;
  readonly createOptions: string;
  readonly logical: boolean;
}

export async function rehearse(
  transfer: Omit<Transfer, 'target'>,
  { source, target, roles, createOptions, logical }: Rehearsal,
): Promise<void> {
  const { job } = transfer;
  const { admin, rehearsalName: database } = target;
  const work = async (): Promise<void> => {
    await target.create(database, createOptions, 'CONNECTION LIMIT 0');
    await admin.query(
      `COMMENT ON DATABASE ${database} IS ${escapeLiteral(`Dry run of an import into ${target.database}`)}`,
    );
    await admin.query('BEGIN');
    await copyGlobals(job, source, admin, database, roles);
    await admin.query('ROLLBACK');
    const copy = await job.connect({
      ...admin.endpoint,
      database,
      applicationName: target.importName,
    });
    if (logical) await new Replication(job, source, copy, target.importName).trySubscribing();
    const tolerated = (error: string): boolean =>
      [MISSING_ROLE, CRON, SUPERUSER_ONLY].some((expected) => expected.test(error));
    await withSchema({ ...transfer, target: copy.endpoint }, ['--no-blobs'], (restore) =>
      restore({ tolerated }),
    );
  };
  try {
    await job.step(`Restoring the schema into the temporary database ${database}`, work);
  } catch (error) {
    job.close();
    const left = await removeRehearsal(job.operator, target);
    const verdict = job.signal.aborted ? '' : 'the import would fail: ';
    throw new Error(`${verdict}${messageOf(error)}${left}`, { cause: error });
  }
  await target.dropRehearsal();
}
