/** The requirements of logical replication, reported together and before anything is changed. */
import type { Connection } from '../connection.ts';
import type { Job } from '../job.ts';
import type { Table } from '../tables.ts';
import { MAINTENANCE_DATABASE, type Target } from '../target.ts';
import { RECORD } from './reverse.ts';
import { connectBeside } from './source-access.ts';

const NOT_LOGICAL = "SELECT WHERE current_setting('wal_level') <> 'logical'";
const NO_SLOT =
  "SELECT FROM pg_replication_slots HAVING count(*) >= current_setting('max_replication_slots')::int";

const SOURCE_PROBLEMS = {
  'the source needs wal_level = logical, which takes a restart': NOT_LOGICAL,
  'the source is a standby; connect to its primary': 'SELECT WHERE pg_is_in_recovery()',
  'the source has no free replication slot; raise max_replication_slots': NO_SLOT,
  'the source follows a cluster that it was imported into; end that with --rollback or --finish': `SELECT WHERE current_setting('${RECORD}', true) <> ''`,
  'the source user must be a superuser, or own the database and be a member of pg_signal_backend': `
    SELECT FROM pg_database WHERE datname = current_database()
      AND NOT (pg_has_role(datdba, 'USAGE') AND pg_has_role('pg_signal_backend', 'USAGE'))`,
  "the cut-over would lock the source's HA daemon out of this database; pause that cluster and stop its daemons": `
    SELECT FROM pg_stat_activity WHERE datname = current_database() AND datname = 'postgres'
      AND application_name ~ '^(Tenure|Patroni)'`,
};

/** PostgreSQL 18 rejects UPDATE on such a published table. Older versions cannot apply it, unless the identity is FULL. */
const GENERATED_IDENTITIES = `SELECT DISTINCT attrelid::regclass
  FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
  LEFT JOIN pg_index ON indexrelid = pg_get_replica_identity_index(c.oid)
  WHERE c.oid = ANY ($1::regclass[]) AND attgenerated <> '' AND (attnum = ANY (indkey[:indnkeyatts - 1])
    OR relreplident = 'f' AND $2::int >= 18)`;

const NO_WORKER = `SELECT FROM pg_stat_subscription
  HAVING count(pid) >= current_setting('max_logical_replication_workers')::int`;

export async function checkLogical(
  job: Job,
  source: Connection,
  target: Target,
  tables: readonly Table[],
  reversible: boolean,
): Promise<void> {
  const problems = await identityProblems(
    source,
    tables.filter(({ publishable }) => publishable),
    await (reversible ? target.admin : source).majorVersion(),
  );
  if (reversible) problems.push(...(await reverseProblems(job, source, target)));
  for (const [problem, sql] of Object.entries(SOURCE_PROBLEMS))
    if (await source.exists(sql)) problems.push(problem);
  if (await source.exists('SELECT FROM pg_publication WHERE pubname = $1', [target.importName]))
    problems.push('an earlier import left its publication; run the same command with --cleanup');
  const foreign = await source.column(
    "SELECT oid::regclass FROM pg_class WHERE oid = ANY ($1::regclass[]) AND NOT pg_has_role(relowner, 'USAGE')",
    [tables.filter(({ publishable }) => publishable).map(({ name }) => name)],
  );
  if (foreign.length > 0)
    problems.push(`only the owner or a superuser can publish ${foreign.join(', ')}`);
  const rehashed = new Set(tables.flatMap(({ rehashedIn }) => rehashedIn ?? []));
  if (rehashed.size > 0)
    problems.push(
      `a table partitioned by the hash of an enum has its rows in other partitions in a copy: ${[...rehashed].join(', ')}`,
    );
  if (await target.admin.exists(NO_WORKER))
    problems.push('the leader has no free apply worker; raise max_logical_replication_workers');
  if (problems.length > 0)
    throw new Error(`cannot import by logical replication: ${problems.join('. Also, ')}`);
  (await connectBeside(job, source.endpoint)).close();
  (await job.connect({ ...source.endpoint, replication: 'database' })).close();

  const recopied = tables.filter(({ publishable }) => !publishable).map(({ name }) => name);
  if (recopied.length > 0)
    job.warn(
      `these tables are not replicated, so the cut-over copies them again: ${recopied.join(', ')}`,
    );
  if (await source.exists('SELECT FROM pg_largeobject_metadata'))
    job.warn(
      'large objects are not replicated; the import fails if one changes before the cut-over',
    );
}

async function reverseProblems(job: Job, source: Connection, target: Target): Promise<string[]> {
  const { admin, database, importName } = target;
  const { kept, lacking } = await job.operator.slot(importName);
  const problems = {
    'a superuser on the source': (await source.value('SHOW is_superuser')) !== 'on',
    'a free apply worker on the source; raise max_logical_replication_workers':
      await source.exists(NO_WORKER),
    'wal_level = logical in the cluster, which takes a restart': await admin.exists(NOT_LOGICAL),
    'a free replication slot in the cluster; raise max_replication_slots':
      await admin.exists(NO_SLOT),
    'a slot that survives a failover; run tenurectl edit-config -s tenure.keep_logical_slots=true':
      !kept && lacking.length > 0,
    'another --dbname than postgres, which a rollback cannot close':
      database === MAINTENANCE_DATABASE,
  };
  return Object.entries(problems).flatMap(([need, unmet]) =>
    unmet ? `--reversible needs ${need}` : [],
  );
}

/** @param version of the newest server that publishes the tables */
async function identityProblems(
  source: Connection,
  tables: readonly Table[],
  version: number,
): Promise<string[]> {
  const problems: string[] = [];
  const missing = tables.filter(({ identity }) => identity === 'none').map(({ name }) => name);
  if (missing.length > 0)
    problems.push(
      `publishing tables without a replica identity would break UPDATE and DELETE on the source; add a primary key that is not DEFERRABLE, or set REPLICA IDENTITY FULL, on ${missing.join(', ')}`,
    );
  const generated = await source.column(GENERATED_IDENTITIES, [
    tables.map(({ name }) => name),
    version,
  ]);
  if (generated.length > 0)
    problems.push(
      `generated columns are not replicated; choose a replica identity without them for ${generated.join(', ')}`,
    );
  for (const { name, identity, columns } of tables) {
    if (identity !== 'full' || columns === '') continue;
    // The subscriber finds such rows by comparing every column.
    const rejection = await source.rejection(`SELECT DISTINCT * FROM ONLY ${name} LIMIT 0`);
    if (rejection === null) continue;
    if (
      !(await source.exists(
        'SELECT FROM pg_index WHERE indrelid = $1::regclass AND indisprimary AND indimmediate',
        [name],
      ))
    )
      problems.push(
        `${name} needs a primary key, because REPLICA IDENTITY FULL cannot match its rows (${rejection})`,
      );
  }
  return problems;
}
