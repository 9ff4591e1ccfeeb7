/** Which versions of etcd work together, and which have defects that matter to Tenure. */
import { compareVersions, fixedIn, hasBehavior } from '../../base/program-versions.ts';

function minorOf(version: string): number {
  const [major = 0, minor = 0] = (version.match(/\d+/g) ?? []).map(Number);
  return 1000 * major + minor;
}

export function oldestVersion(versions: readonly string[]): string | null {
  return versions.toSorted(compareVersions)[0] ?? null;
}

export const revokesLiveLeases = (version: string): boolean =>
  hasBehavior('revokesLiveLeases', version);

export function versionWarnings(version: string): string[] {
  const warnings: string[] = [];
  if (revokesLiveLeases(version))
    warnings.push(
      `etcd ${version} can revoke live leases after a member was frozen, which can lead to two primaries; use ${fixedIn('revokesLiveLeases')} or later`,
    );
  if (hasBehavior('hindersUpgrade', version))
    warnings.push(
      `etcd ${version} cannot safely be upgraded straight to 3.6; run ${fixedIn('hindersUpgrade')} or later on all machines first`,
    );
  return warnings;
}

/** Why etcd `own` cannot join a cluster whose oldest member runs `oldest`. */
export function joinProblem(own: string, oldest: string): string | null {
  const ahead = minorOf(own) - minorOf(oldest);
  const fact = `etcd ${own}, but the cluster runs ${oldest}`;
  if (ahead < 0 || ahead > 1) return `${fact}; install that minor version or the next`;
  if (ahead === 1 && hasBehavior('hindersUpgrade', oldest))
    return `${fact}; upgrade the other machines to ${fixedIn('hindersUpgrade')} or a later 3.5 first`;
  return null;
}
