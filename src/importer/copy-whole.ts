/** Checks and copies a whole PostgreSQL database: roles, settings, schema and rows. */
import { isDeepStrictEqual } from 'node:util';
import { extensionProblems, requireNone } from './checks.ts';
import type { Connection } from './connection.ts';
import { contentsOf } from './contents.ts';
import type { CopyContext, CopyPlan } from './copy-plan.ts';
import { listSequences } from './data-only.ts';
import { copyData, withSchema } from './dump.ts';
import { copyGlobals, type Globals, localeOptions, updateGlobals } from './globals.ts';
import { handOver } from './handover.ts';
import { copySequences } from './logical/unreplicated.ts';
import { type LoginProblem, loginProblems, loginWarnings } from './logins.ts';
import { listMaterializedViews, refreshMaterializedViews } from './materialized-views.ts';
import { reportOmissions } from './omissions.ts';
import { CRON_JOBS, copyFacts, recopyDisabled, reportOutbound } from './outbound.ts';
import { rehearse, SUPERUSER_ONLY } from './rehearsal.ts';
import { checkRoles, recheckRoles } from './role-checks.ts';
import { type RolePlan, readRoles } from './roles.ts';
import { searchPathProblems } from './search-path.ts';
import { checkServerSettings } from './settings.ts';
import { MAINTENANCE_DATABASE } from './target.ts';
import { firingTriggers } from './triggers.ts';

const ORDINARY_OWNERS = `SELECT pg_describe_object(class, id, 0) FROM (
    SELECT tableoid, oid, evtowner FROM pg_event_trigger UNION ALL SELECT tableoid, oid, fdwowner FROM pg_foreign_data_wrapper
  ) o (class, id, owner) JOIN pg_roles r ON r.oid = owner WHERE rolname <> ALL ($1)`;

export async function prepareWhole(context: CopyContext): Promise<CopyPlan> {
  const { job, request, source, target, tables, tools, excluded } = context;
  const { admin } = target;
  requireNone([
    ...(await extensionProblems(source, target, excluded)),
    ...(await searchPathProblems(source, excluded, await admin.majorVersion())),
  ]);
  await reportOmissions(job, source, admin, excluded);
  await checkServerSettings(job, source, admin);
  const facts = await copyFacts(source, admin);
  await reportOutbound(job, source, facts, excluded);
  const views = await listMaterializedViews(source, excluded.relations);
  job.warnOf(
    'these materialized views read another server, and stay unpopulated if the leader cannot',
    views.filter(({ remote }) => remote).map(({ name }) => name),
  );
  const createOptions = await checkDatabase(context);
  const roles = await checkRoles(job, source, target, request.excludeRole, excluded);
  const superusers = [...roles.target.roles, ...roles.created].filter((role) => role.superuser);
  const reowned = await source.column(ORDINARY_OWNERS, [superusers.map(({ name }) => name)]);
  job.warnOf("only a superuser may own these, so they go to the cluster's", reowned);
  const tolerated = reowned.length > 0 ? (error: string) => SUPERUSER_ONLY.test(error) : undefined;
  const reported = await checkLogins(context, roles);

  const transfer = { job, tools, source: source.endpoint, excluded };
  const jobs = tables.filter(({ name, ofExtension }) => ofExtension && name === CRON_JOBS);
  let copied: Globals = { roles, database: [], settings: [] };
  return {
    rehearse: () =>
      rehearse(transfer, {
        source,
        target,
        roles,
        createOptions,
        logical: request.method === 'logical',
      }),
    async begin(replicates) {
      await target.begin(createOptions, await contentsOf(source), replicates);
      await admin.query('BEGIN');
      copied = await copyGlobals(job, source, admin, target.database, roles);
      await admin.query('COMMIT');
    },
    async copy(copy, snapshot) {
      const into = { ...transfer, target: copy.endpoint, snapshot };
      await withSchema(into, [], async (restore) => {
        await restore({ section: 'pre-data', tolerated });
        await recopyDisabled(source, copy, jobs, facts);
        await copyData(into, [
          '--section=data',
          ...jobs.map(({ name }) => `--exclude-table=${name}`),
        ]);
        await restore({ section: 'post-data', tolerated });
      });
      await target.suspendTriggers(copy, await firingTriggers(copy));
      await handOver(copy, roles);
    },
    refreshViews: (copy) => refreshMaterializedViews(job, copy, views),
    remind: () => recheckLogins(context, roles, reported),
    async updateGlobals() {
      const now = await recheckRoles(job, source, target, request.excludeRole, copied.roles);
      copied = await updateGlobals(job, source, target, copied, now);
    },
    recopy: (copy, unreplicated) => recopyDisabled(source, copy, unreplicated, facts),
    async copySequences(copy: Connection) {
      const names = await listSequences(source, excluded.relations);
      await copySequences(
        source,
        copy,
        names.map((name) => ({ from: name, to: name })),
      );
    },
  };
}

/** @returns the options with which the target database is or was created */
async function checkDatabase({ job, source, target }: CopyContext): Promise<string> {
  const wanted = await localeOptions(source, source.endpoint.database);
  const locale = (await target.exists())
    ? await localeOptions(target.admin, target.database)
    : wanted;
  if (locale !== wanted)
    job.warn(`the target database has ${locale}, but the source has ${wanted}`);
  if (target.database === MAINTENANCE_DATABASE)
    job.warn(
      'database "postgres" keeps its owner and privileges, because the daemon connects to it',
    );
  const libc = (await target.admin.majorVersion()) >= 15 && !locale.includes('LOCALE_PROVIDER');
  return libc ? `${locale} LOCALE_PROVIDER libc` : locale;
}

/** A cut-over must not close the source to clients that the cluster is sure to refuse. */
async function checkLogins(
  { job, request, source, target }: CopyContext,
  roles: RolePlan,
): Promise<LoginProblem[]> {
  const problems = await loginProblems(source, target, roles);
  const connected = await source.column(
    'SELECT usename FROM pg_stat_activity WHERE datname = current_database() AND application_name <> $1',
    [target.importName],
  );
  // A rule may refuse a role on purpose, but an MD5 password shows that the role was meant to log in.
  const fatal = problems.filter(
    ({ role, certain, md5 }) =>
      request.method === 'logical' && certain && (md5 || connected.includes(role)),
  );
  for (const warning of loginWarnings(problems.filter((one) => !fatal.includes(one))))
    job.warn(warning);
  if (fatal.length > 0)
    throw new Error(
      `the cut-over would lock out clients of the source: ${loginWarnings(fatal).join('. Also, ')}. Leave out a role that is not needed with --exclude-role`,
    );
  return problems;
}

/** The copy can take hours, in which roles and rules may change. Only a new problem is explained. */
async function recheckLogins(
  { job, source, target }: CopyContext,
  roles: RolePlan,
  reported: readonly LoginProblem[],
): Promise<void> {
  const now = { ...roles, target: await readRoles(target.admin), created: [], granted: [] };
  const problems = await loginProblems(source, target, now);
  const known = problems.filter((one) => reported.some((old) => isDeepStrictEqual(old, one)));
  job.warnOf(
    'the login problems above remain for these roles',
    known.map(({ role }) => role),
  );
  for (const warning of loginWarnings(problems.filter((one) => !known.includes(one))))
    job.warn(warning);
}
