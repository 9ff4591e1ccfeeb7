/** Names the command that installs something on this system. */
import { readFileSync } from 'node:fs';
import { isImage } from './container.ts';
import { orElse } from './errors.ts';

export type System = 'debian' | 'redhat' | 'other';

export function systemOf(osRelease: string): System {
  const ids = osRelease.match(/^ID(_LIKE)?=.*/gm)?.join(' ') ?? '';
  if (/\b(debian|ubuntu)\b/.test(ids)) return 'debian';
  return /\b(rhel|fedora|centos)\b/.test(ids) ? 'redhat' : 'other';
}

export function thisSystem(): System {
  return orElse(() => systemOf(readFileSync('/etc/os-release', 'utf8')), 'other');
}

const EXTRAS = "--enablerepo='pgdg-rhel*-extras'";
/** RHEL has no etcd and no libssh2, and the HAProxy of RHEL 9 is too old. */
const RHEL_REPOSITORIES: ReadonlyMap<string, string> = new Map([
  ['etcd', EXTRAS],
  ['haproxy', EXTRAS],
  ['pgbackrest', 'the EPEL repository, for libssh2'],
]);

/** @param redhat the package's name in Red Hat's or the PostgreSQL project's RPM repository */
export function installAdvice(debian: string, redhat = debian, system = thisSystem()): string {
  if (isImage()) return `rebuild the image with --build-arg PACKAGES='${debian}'`;
  if (system === 'other') return `install the equivalent of Debian's package ${debian}`;
  if (system === 'debian') return `apt install ${debian}`;
  const repository = RHEL_REPOSITORIES.get(redhat);
  return `dnf install ${redhat}${repository ? ` (on RHEL, with ${repository})` : ''}`;
}

export function pgloaderAdvice(system = thisSystem()): string {
  if (system === 'debian' && !isImage()) return 'install it with: apt-get install pgloader';
  return installAdvice('pgloader', 'pgloader', system);
}
