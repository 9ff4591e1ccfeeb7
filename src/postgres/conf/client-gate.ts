/**
 * The door before a primary that is started in place (field D39): who else than the daemon and the
 * standbys is let in is not said by the user's pg_hba.conf, which is never touched, but by a file of
 * the state directory that the server reads through a link.
 *
 *     <state>/tenure-hba          a link, in hba_file of the generated postgresql.conf: to one of
 *     <state>/tenure-hba.shut/rules   the rules behind the door, in a file with the name of the user's
 *     (the folder of the user's own file)
 *
 * Exchanged as one link, names of other files in the user's lines mean what they always do. The folder
 * with the rules goes last, after the server was told to read the user's: as long as it is there the
 * door may be shut, and is opened again. A start that needs no door does without any of it.
 */
import { access, mkdir, readdir, readFile, readlink, rename, rm, symlink } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { exists, makePrivateFolder, readIfThere, writeAtomically } from '../../base/files.ts';
import { signalProcess } from '../../base/proc.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { sqlState } from '../sql/session.ts';
import { DOOR_LINK, doorIn } from './conffile.ts';
import { readSetting } from './conftext.ts';
import { doorLines, type HbaFiles, quoteUser } from './hba.ts';

const SHUT = 'tenure-hba.shut';
const RULES = 'rules';
/** Within {@link SHUT}: a link to the folder of the user's file. */
const OWN = 'own';
/** For one question, ms. */
const ASK_MS = 2000;
/** For all that opening takes, ms. */
const OPEN_MS = 3000;

const files: HbaFiles = {
  text: async (path) => await readFile(path, 'utf8').catch(() => null),
  names: async (folder) => {
    const names = await readdir(folder).catch(() => []);
    return names
      .filter((name) => name.endsWith('.conf') && !name.startsWith('.'))
      .sort()
      .map((name) => join(folder, name));
  },
  resolve: (from, name) => resolve(dirname(from), name),
};

function shutFolder(door: string): string {
  return join(dirname(dirname(door)), SHUT);
}

/**
 * Puts a shut door there, for the next start.
 * @param own the user's file
 * @returns what the server is to read instead
 * @throws PostgresError there can be none, and why
 */
export async function makeDoor({ places, options }: Parts, own: string): Promise<string> {
  const auto = await readIfThere(join(places.dataDir, 'postgresql.auto.conf'));
  if (readSetting(auto ?? '', 'hba_file') !== null)
    throw new PostgresError('hba_file is set by ALTER SYSTEM');
  const { superuser, rewind } = options;
  const accounts = [superuser.username, ...(rewind === undefined ? [] : [rewind.username])];
  const lines = await doorLines(own, [...new Set(accounts)], files);
  if (lines === null) throw new PostgresError(`${own} cannot be read`);
  // PostgreSQL does not start without any line, nor is it of use when the daemon cannot ask it.
  if (!lines.some((line) => line.includes(quoteUser(superuser.username))))
    throw new PostgresError(
      `no line of ${own} matches user ${superuser.username} by name or with "all"`,
    );
  const shut = join(places.stateDir, SHUT);
  const link = join(places.stateDir, DOOR_LINK);
  await makePrivateFolder(places.stateDir);
  // Nothing runs that reads what an earlier start has left.
  await rm(shut, { recursive: true, force: true });
  await mkdir(join(shut, RULES), { recursive: true, mode: 0o700 });
  await symlink(dirname(own), join(shut, OWN));
  const text = ['# Written by Tenure: until standbys have confirmed everything.', ...lines, ''];
  await writeAtomically(join(shut, RULES, basename(own)), text.join('\n'), 0o600);
  await point(link, join(SHUT, RULES));
  return join(link, basename(own));
}

/** Of a start without a door. What stays is in nobody's way: no server reads it. */
export async function removeDoor({ places, log }: Parts): Promise<void> {
  try {
    await rm(join(places.stateDir, DOOR_LINK), { force: true });
    await rm(join(places.stateDir, SHUT), { recursive: true, force: true });
  } catch (error) {
    log('info', `could not remove the files of a previous client gate: ${messageOf(error)}`);
  }
}

/** A running primary whose generated postgresql.conf this is is not known to read the user's own rules. */
export async function behindDoor(conf: string): Promise<boolean> {
  const door = doorIn((await readIfThere(conf)) ?? '');
  if (door === null) return false;
  if (await exists(shutFolder(door))) return true;
  return await access(door).then(
    () => false,
    () => true,
  );
}

/**
 * Lets everybody in whom the user's file lets in. May be called again after it was cut short.
 * @throws PostgresError the user's file is not one that PostgreSQL reads, or that cannot be asked
 */
export async function openDoor(parts: Parts): Promise<void> {
  await parts.configuration.row.take(
    'opening the client gate',
    OPEN_MS,
    async () => await open(parts),
  );
}

async function open(parts: Parts): Promise<void> {
  const { places, configuration } = parts;
  const door = doorIn((await readIfThere(places.conf)) ?? '');
  if (door === null) return;
  const own = await readlink(join(shutFolder(door), OWN)).catch(() => dirname(configuration.hba));
  await point(dirname(door), own);
  tellServer(parts);
  await refuseWrong(parts, join(own, basename(door)));
  await rm(shutFolder(door), { recursive: true, force: true });
}

function tellServer({ postmaster }: Parts): void {
  const running = postmaster.current();
  if (running === null) throw new PostgresError('PostgreSQL is not running');
  signalProcess(running, 'SIGHUP');
}

/** A server that cannot read the file goes on with the rules that it has: the door's. */
async function refuseWrong({ session }: Parts, path: string): Promise<void> {
  try {
    const [wrong] = await session.query(
      'SELECT line_number, error FROM pg_hba_file_rules WHERE error IS NOT NULL LIMIT 1',
      ASK_MS,
    );
    if (wrong !== undefined)
      throw new PostgresError(
        `${path}, line ${wrong.line_number}: ${wrong.error}; clients are rejected until this line is corrected`,
      );
  } catch (error) {
    // Not for this user to ask: then nobody can tell.
    if (sqlState(error) === null) throw error;
  }
}

/**
 * The daemon itself is turned away, so that nobody would ever open the door.
 * @returns what was done about it
 */
export async function giveDoorUp(parts: Parts, why: string): Promise<string> {
  try {
    const door = doorIn((await readIfThere(parts.places.conf)) ?? '');
    if (door === null) return why;
    await point(dirname(door), await readlink(join(shutFolder(door), OWN)));
    tellServer(parts);
    await rm(shutFolder(door), { recursive: true, force: true });
    return `opened the client gate early because PostgreSQL rejects the daemon's login (${why}); clients may see commits that no standby has confirmed`;
  } catch (error) {
    return `${why}; cannot open the client gate: ${messageOf(error)}`;
  }
}

/** The link leads to `target`, in one step. */
async function point(link: string, target: string): Promise<void> {
  const next = `${link}.${process.pid}.new`;
  await rm(next, { force: true });
  await symlink(target, next);
  await rename(next, link);
}
