/**
 * Carries over what has changed in the source's roles while a logical import ran, which can be days. A password that
 * was replaced there, or a membership that was revoked, must not go on working in the cluster.
 */
import { isDeepStrictEqual } from 'node:util';
import { escapeIdentifier as quote } from 'pg';
import { attributeStatements, type RolePlan, type Roles, roleStatements } from '../roles.ts';

const without = <T>(all: readonly T[], others: readonly T[]): T[] =>
  all.filter((one) => !others.some((other) => isDeepStrictEqual(one, other)));

/** The cluster's roles and memberships, apart from those that this plan has made. */
export function apartFrom(cluster: Roles, { created, granted }: RolePlan): Roles {
  return {
    ...cluster,
    roles: cluster.roles.filter(({ name }) => !created.some((one) => one.name === name)),
    memberships: cluster.memberships.filter(
      ({ role, member }) => !granted.some((one) => one.role === role && one.member === member),
    ),
  };
}

/** The part of the later plan that the earlier one lacks. */
export function additions(before: RolePlan, after: RolePlan): RolePlan {
  return {
    ...after,
    created: after.created.filter(({ name }) => !before.created.some((one) => one.name === name)),
    granted: without(after.granted, before.granted),
    withheld: without(after.withheld, before.withheld),
    placeholders: [],
  };
}

/** A role that has not changed in the source keeps what the operator has set for it in the cluster. */
export function changeStatements(before: RolePlan, after: RolePlan): string[] {
  const revokes = without(before.granted, after.granted).map(
    ({ role, member }) => `REVOKE ${quote(role)} FROM ${quote(member)}`,
  );
  const changes = without(before.created, after.created).flatMap(({ name, password }) => {
    const now = after.created.find((one) => one.name === name);
    if (now === undefined) return `DROP ROLE IF EXISTS ${quote(name)}`;
    const removal = password === null ? '' : 'PASSWORD NULL';
    return [
      `ALTER ROLE ${quote(name)} VALID UNTIL 'infinity' ${removal}`,
      ...attributeStatements(now),
    ];
  });
  return [...revokes, ...changes, ...roleStatements(additions(before, after))];
}
