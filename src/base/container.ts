/** Recognizes Tenure's image when it runs as a whole machine. deploy/containers/machine.sh names the same paths. */
import { existsSync } from 'node:fs';

/** runit's service directories. They do not exist in a container that runs only the daemon. */
export const SERVICE_FOLDER = '/var/local/tenure/services';
/** The newest output of each service, which deploy/containers/service.sh copies here. */
export const LOG_FOLDER = '/var/local/tenure/logs';
export const VOLUME = '/var/lib/postgresql';
/** /etc/tenure and /var/lib/tenure are links into this directory. The name of no cluster has a dot. */
export const MACHINE_FOLDER = `${VOLUME}/tenure.d`;

/** A sidecar's file, and its TLS settings. deploy/containers/encryption.sh fills this directory at the start. */
export const SIDECAR_CONFIG = '/run/postgresql/config';

export function isContainerMachine(): boolean {
  return existsSync(SERVICE_FOLDER);
}

/** True for a whole machine, the sidecar and the chart's pods. */
export function isImage(): boolean {
  return existsSync('/usr/lib/tenure/containers/entrypoint.sh');
}

export function notOnVolume(path: string): string {
  return `${path} would be deleted with the container; mount a volume there`;
}
