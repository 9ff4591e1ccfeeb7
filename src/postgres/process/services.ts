import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { orElse } from '../../base/errors.ts';
import { allProcesses, processArguments } from '../../base/proc.ts';
import type { Instance } from './instance.ts';

/** Returns the Debian service named in the contents of /proc/<pid>/cgroup, or null. */
export function debianService(cgroups: string): string | null {
  return /\/(postgresql@[^/\s]+)\.service/.exec(cgroups)?.[1]?.replaceAll('\\x2d', '-') ?? null;
}

export function redHatService(cgroups: string): string | null {
  return /\/(postgresql(?:-\d+)?)\.service/.exec(cgroups)?.[1] ?? null;
}

const cgroupsOf = (pid: number): string =>
  orElse(() => readFileSync(`/proc/${pid}/cgroup`, 'utf8'), '');

function serviceOf(pid: number): string | null {
  const cgroups = cgroupsOf(pid);
  return debianService(cgroups) ?? redHatService(cgroups);
}

/** Returns the remedy, worded to end a message. */
function advice(service: string): string {
  const disable = `disable the service: run systemctl disable --now ${service}`;
  if (!service.includes('@')) return disable;
  const folder = service.replace('postgresql@', '').replace('-', '/');
  return `${disable}, and set "manual" in /etc/postgresql/${folder}/start.conf`;
}

/** Returns a warning if such a service started this postmaster, else null. */
export function startedByService(pid: number, service = serviceOf(pid)): string | null {
  if (service === null) return null;
  return `PostgreSQL, process ${pid}, was started by the service ${service}, which may stop it or start it at any time; ${advice(service)}`;
}

/**
 * Refuses the adoption of a server whose Red Hat service is enabled. Debian's has a start.conf, which Tenure changes itself.
 * @param units the folder /etc/systemd/system
 */
export function enabledServiceProblems(dataDir: string, units: string): string[] {
  const lock = orElse(() => readFileSync(join(dataDir, 'postmaster.pid'), 'utf8'), '');
  const service = redHatService(cgroupsOf(Number.parseInt(lock, 10)));
  if (service === null || !existsSync(join(units, `multi-user.target.wants/${service}.service`)))
    return [];
  return [
    `${service}.service would start this server at boot, even if another member is the primary; run systemctl disable ${service}, which leaves it running`,
  ];
}

/** Looks for another PostgreSQL of this OS user on the port. Returns `; …` to append to a message, or ''. */
export function otherOnPort(instance: Instance, ownDataDir: string, port: number): string {
  for (const entry of allProcesses()) {
    if (!instance.isServerCommand(entry)) continue;
    const folder = dataDirOf(processArguments(entry.pid));
    if (folder === null || resolve(folder) === resolve(ownDataDir)) continue;
    if (portOf(folder) !== port) continue;
    const service = serviceOf(entry.pid);
    const whose = service === null ? '' : ` of the service ${service}; ${advice(service)}`;
    return `; port ${port} is taken by the PostgreSQL in ${folder}, process ${entry.pid}${whose}`;
  }
  return '';
}

/** Returns the argument of `-D`. Only a postmaster has one, because its children overwrite their arguments. */
function dataDirOf(args: readonly string[]): string | null {
  const at = args.indexOf('-D');
  return at < 0 ? null : (args[at + 1] ?? null);
}

/** Reads the port from the fourth line of postmaster.pid. */
function portOf(folder: string): number | null {
  const line = orElse(() => readFileSync(join(folder, 'postmaster.pid'), 'utf8'), '').split(
    '\n',
  )[3];
  return line === undefined ? null : Number(line);
}

/** Returns the warnings about a server that this daemon did not start. */
export function adoptionWarnings(
  pid: number,
  port: number | null,
  configured: number,
): readonly string[] {
  const service = startedByService(pid);
  const moved =
    port === null || port === configured
      ? null
      : `PostgreSQL listens on port ${port}, not on the configured port ${configured}; standbys cannot connect until it is restarted`;
  return [service, moved].filter((warning) => warning !== null);
}
