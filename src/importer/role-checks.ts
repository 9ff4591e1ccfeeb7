/** Plans the roles of an import, and reports where the cluster's will differ from the source's. */
import type { Connection } from './connection.ts';
import type { Excluded } from './exclusions.ts';
import type { Job } from './job.ts';
import { additions, apartFrom } from './logical/role-changes.ts';
import { matching } from './patterns.ts';
import { grantStatement, planRoles, powersOf, type RolePlan, readRoles } from './roles.ts';
import type { Target } from './target.ts';

const DEFINERS = `
  SELECT class || ' ' || id AS object, pg_get_userbyid(owner) AS owner, pg_describe_object(class, id, 0) AS name FROM (
    SELECT tableoid, oid, proowner FROM pg_proc WHERE prosecdef
    UNION ALL SELECT tableoid, oid, relowner FROM pg_class WHERE relkind IN ('v', 'm') OR relhasrules
  ) o (class, id, owner)
  WHERE id >= 16384 AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (class, id, 'e'))`;

export async function checkRoles(
  job: Job,
  source: Connection,
  target: Target,
  patterns: readonly string[] | undefined,
  { objects }: Excluded,
): Promise<RolePlan> {
  const roles = await readRoles(source);
  const excluded = matching('--exclude-role', patterns, roles.roles, ({ name }) => [name]);
  const definers = (
    await source.query<Record<'object' | 'owner' | 'name', string>>(DEFINERS)
  ).filter(({ object }) => !objects.has(object));
  const plan = planRoles(
    roles,
    await readRoles(target.admin),
    excluded.map(({ name }) => name),
    definers.map(({ owner }) => owner),
  );
  const raised = definers.filter(
    ({ owner }) =>
      plan.placeholders.includes(owner) &&
      excluded.some(({ name, superuser }) => name === owner && !superuser),
  );
  if (raised.length > 0)
    throw new Error(
      `these objects of an excluded role would run with a superuser's rights: ${raised.map(({ name, owner }) => `${name} (${owner})`).join(', ')}; give them another owner, or import the role`,
    );
  for (const [name, standIn] of plan.standIns) {
    if (roles.roles.some((role) => role.name === standIn))
      throw new Error(`role ${standIn} is needed in place of ${name}; rename it in the source`);
    job.warn(
      `role ${name} is a superuser in the cluster but not in the source, so its objects, privileges and members go to the role ${standIn}`,
    );
  }
  report(job, plan);
  return plan;
}

/**
 * Plans the roles again from the present ones of both sides, and reports what is new. The functions and views are the same,
 * or the cut-over is refused, so the same roles need a stand-in.
 */
export async function recheckRoles(
  job: Job,
  source: Connection,
  target: Target,
  patterns: readonly string[] | undefined,
  before: RolePlan,
): Promise<RolePlan> {
  const roles = await readRoles(source);
  // Each pattern matches itself, so that it is no error if its roles have been dropped.
  const names = [...roles.roles.map(({ name }) => name), ...(patterns ?? [])];
  const plan = planRoles(
    roles,
    apartFrom(await readRoles(target.admin), before),
    matching('--exclude-role', patterns, names, (name) => [name]),
    [...before.standIns.keys()],
  );
  const added = additions(before, plan);
  if (added.created.length + added.granted.length + added.withheld.length > 0) report(job, added);
  return plan;
}

function report(job: Job, plan: RolePlan): void {
  const { source, target, created, granted, withheld, placeholders } = plan;
  const names = created.map(({ name }) => name);
  if (names.length > 0) job.say(`Roles to create: ${names.join(', ')}`);
  if (names.length > 0 && !source.passwordsKnown)
    job.warn('the source user may not read passwords; set those of the new roles with ALTER ROLE');
  const after = {
    ...target,
    roles: [...target.roles, ...created],
    memberships: [...target.memberships, ...granted],
  };
  const powers = (name: string, side: typeof source): string =>
    powersOf(name, side).sort().join(' ');
  job.warnOf(
    'these new roles have rights in every database of the cluster, as they had on the source',
    names.flatMap((name) => (powers(name, after) ? `${name} (${powers(name, after)})` : [])),
  );
  job.warnOf(
    'these roles exist in the cluster and keep its attributes',
    source.roles
      .filter(({ name }) => !name.startsWith('pg_') && !plan.standIns.has(name))
      .filter(({ name }) => target.roles.some((role) => role.name === name))
      .map(({ name }) => ({ name, here: powers(name, after), there: powers(name, source) }))
      .filter(
        ({ here, there }) =>
          here !== there && ![here, there].every((one) => one.includes('SUPERUSER')),
      )
      .map(
        ({ name, here, there }) => `${name} (${here || 'none'}; in the source ${there || 'none'})`,
      ),
  );
  job.warnOf(
    'these memberships are copied and involve a role that the cluster already has',
    granted
      .filter(({ role }) => !role.startsWith('pg_'))
      .filter(({ role, member }) => !names.includes(role) || !names.includes(member))
      .map(({ role, member }) => `${member} in ${role}`),
  );
  job.warnOf(
    'these memberships are not copied, because the role is excluded or they would add rights in the cluster',
    withheld.map(grantStatement),
  );
  job.warnOf(
    "the privileges, policies and user mappings of these excluded roles are left out, and their objects go to the cluster's superuser",
    placeholders,
  );
}
