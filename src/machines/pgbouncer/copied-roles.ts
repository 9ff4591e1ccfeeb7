/** Whether the roles may be copied to the auth_file of this machine's PgBouncer. */
import { readFile } from 'node:fs/promises';
import { hasBehavior, isAtLeast, versionIn } from '../../base/program-versions.ts';
import { findProgram, output } from '../system/programs.ts';

const DEBIAN_PROGRAM = '/usr/sbin/pgbouncer';
/** Its program reports the same version as the one before. */
const FIXED_PACKAGE = '1.18.0-1+deb12u2';
/** From this version on, PgBouncer looks the roles up, and the file has only its own. */
const LOOKS_UP = '1.19';

/** Null: no role's password would open another role. */
export async function copiedRolesProblem(): Promise<string | null> {
  const path = findProgram('pgbouncer');
  if (path === null) return null;
  const version = await output(path, '--version');
  if (!hasBehavior('confusesRoles', version) || isAtLeast(version, LOOKS_UP)) return null;
  if (await isFromFixedPackage(path)) return null;
  return `${path} is PgBouncer ${versionIn(version)}, in which one role's password opens every other role (CVE-2026-107350); install Debian's ${FIXED_PACKAGE} or a later version`;
}

/** The contents are compared, because PATH may lead to Debian's program through /sbin or another link. */
async function isFromFixedPackage(path: string): Promise<boolean> {
  try {
    if (!(await readFile(path)).equals(await readFile(DEBIAN_PROGRAM))) return false;
    const installed = await output('dpkg-query', '--show', 'pgbouncer');
    await output('dpkg', '--compare-versions', installed.split(/\s/)[1] ?? '', 'ge', FIXED_PACKAGE);
    return true;
  } catch {
    return false;
  }
}
