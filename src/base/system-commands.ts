/** Names the system's commands in messages. Tenure's image has no sudo, and runit in the place of systemd. */
import { isContainerMachine, isImage } from './container.ts';

export type ServiceAction =
  'start' | 'stop' | 'restart' | 'reload' | 'status' | 'enable' | 'kill -s CONT';

/** `docker exec` already runs as the owner of all files. */
export function sudo(command: string): string {
  return isImage() ? command : `sudo ${command}`;
}

/** The words before a command that the owner of the data directory must run. */
export function asUser(user: string): string[] {
  return isImage() ? [] : ['sudo', '-u', user];
}

/** Completes "run this …" after a denied permission. */
export function withPrivileges(): string {
  return isImage() ? "as the container's own user" : 'with sudo';
}

export function asPostgresExample(program: string): string {
  return isImage() ? "Docker's --user postgres" : `sudo -u postgres ${program} …`;
}

/** A container without capabilities cannot change an owner, and its host does not know the user's name. */
export function chownAdvice(command: string): string {
  return isImage()
    ? `on the host, give the mounted directory to uid ${process.getuid?.()}`
    : `run: sudo ${command}`;
}

export function serviceCommand(action: ServiceAction, ...units: readonly string[]): string {
  const command = isContainerMachine() ? `sv ${svAction(action, units)}` : `systemctl ${action}`;
  return [command, ...units].join(' ');
}

function svAction(action: ServiceAction, units: readonly string[]): string {
  if (action === 'reload') return units.includes('tenure-haproxy') ? '2' : 'hup';
  if (action === 'start') return 'up';
  if (action === 'status') return action;
  if (action === 'kill -s CONT') return 'cont';
  // By default, sv reports a timeout after 7 s.
  return `-w 120 ${action}`;
}

/** Completes "reload the daemon with …" where its unit is unknown. */
export function reloadMeans(): string {
  if (isContainerMachine()) return serviceCommand('reload', 'tenure@main');
  return isImage() ? 'SIGHUP' : 'systemctl reload or SIGHUP';
}

/** Without units, the command shows the logs of all services. */
export function logCommand(...units: readonly string[]): string {
  if (!isContainerMachine())
    return `journalctl -u ${units.length > 0 ? units.join(' -u ') : "'tenure*'"}`;
  const patterns = units.map((unit) => `-e '^${unit}: '`).join(' ');
  return patterns ? `docker logs CONTAINER | grep ${patterns}` : 'docker logs CONTAINER';
}

export function listenerAdvice(port: number): string {
  return `see ss -ltnp 'sport = ${port}'${onHost()}`;
}

export function clockAdvice(): string {
  return `see timedatectl set-ntp true${onHost()}`;
}

export function disableAdvice(unit: string): string {
  return `run systemctl disable --now ${unit}${onHost()}`;
}

function onHost(): string {
  return isImage() ? " on the container's host" : '';
}
