/**
 * All that `init`, `join`, `adopt` and `leave` do as root. No task reads a file of postgres. The arguments derive from such files, so they
 * only choose among fixed texts, or are checked here.
 */
import { chown, mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { packageFile } from '../../../base/assets.ts';
import { exists } from '../../../base/files.ts';
import { controlOf, isOperator } from '../../../base/users/path-control.ts';
import { type Layout, newDataFolder } from '../../../machines/layout.ts';
import { isEmpty, PLAIN_PATH } from '../../../machines/system/folders.ts';
import { findOwner, output } from '../../../machines/system/programs.ts';
import { type ServiceChoice, servicesOf } from '../../../machines/system/services.ts';
import { prepareFormerUnit, renameDaemon, restoreFormerUnit } from './former-unit.ts';
import {
  disableServices,
  updatePgBouncerUnit,
  writeDataDropIn,
  writeJournalUnits,
  writeUnlessThere,
} from './units.ts';

/** The .deb installs these itself, and lacks the sources. */
const PACKAGE_RULES = [
  ['deploy/debian/apt.conf', '/etc/apt/apt.conf.d/02autoremove-tenure'],
  ['deploy/debian/needrestart.conf', '/etc/needrestart/conf.d/tenure.conf'],
] as const;

export const ROOT_TASKS = {
  /** Leaves a path that the owner controls to the owner, because a link in it could lead anywhere. */
  async createDirectories(layout: Layout): Promise<void> {
    const { uid, gid } = findOwner();
    const ours = [layout.tls, layout.etc, layout.lib];
    for (const path of [...ours, newDataFolder(layout), layout.sockets]) {
      if (controlOf(path).uids.includes(uid)) continue;
      const created = (await mkdir(path, { recursive: true })) !== undefined;
      if (created || ours.includes(path)) await chown(path, uid, gid);
    }
  },

  /** The folder comes from the command line. The owner gets it only if it is empty, and no other user controls it. */
  async prepareDataFolder(
    layout: Layout,
    { folder, systemd }: { folder: string | null; systemd: boolean },
  ): Promise<void> {
    if (folder !== null && !PLAIN_PATH.test(folder))
      throw new Error(`${JSON.stringify(folder)} cannot hold a data directory`);
    if (folder !== null && controlOf(folder).uids.every(isOperator) && isEmpty(folder)) {
      const { uid, gid } = findOwner();
      await mkdir(folder, { recursive: true });
      await chown(folder, uid, gid);
    }
    if (systemd) await writeDataDropIn(layout, folder);
  },

  disableServices,
  prepareFormerUnit,
  restoreFormerUnit,
  renameDaemon,

  /** Without D-Bus, only root can ask systemd. @throws Error the unit is missing */
  async findDaemonUnit(_layout: Layout): Promise<void> {
    await output('systemctl', 'cat', 'tenure@.service');
  },

  async stopDebianUnit(_layout: Layout, instance: string): Promise<void> {
    await output('systemctl', 'stop', debianUnit(instance));
  },

  /** When Tenure restarts an adopted server, Debian's unit sees its process exit, and its ExecStop would stop the new one. */
  async releaseDebianUnit(_layout: Layout, instance: string): Promise<void> {
    const path = `/run/systemd/system/${debianUnit(instance)}.d/tenure.conf`;
    await writeUnlessThere(path, '[Service]\nExecStop=\n');
  },

  async startServices(layout: Layout, choice: ServiceChoice): Promise<void> {
    const services = servicesOf({ ...choice, layout });
    for (const { file } of services) await writeUnlessThere(join(layout.units, file[0]), file[1]);
    for (const [source, path] of (await exists('/etc/apt')) ? PACKAGE_RULES : []) {
      const file = packageFile(source);
      if (file !== null) await writeUnlessThere(path, await readFile(file, 'utf8'));
    }
    await updatePgBouncerUnit(layout);
    await writeJournalUnits(layout);
    await output('systemctl', 'daemon-reload');
    await output('systemctl', 'enable', '--now', ...services.map(({ unit }) => unit));
  },
};

/** postgres owns /etc/postgresql, and so chooses the names of the clusters. */
function debianUnit(instance: string): string {
  if (/^[\d.]+-[\w.-]+$/.test(instance)) return `postgresql@${instance}.service`;
  throw new Error(`${JSON.stringify(instance)} is not a valid name of a Debian cluster`);
}
