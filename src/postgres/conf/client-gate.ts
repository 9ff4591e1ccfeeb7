/** The client gate: temporary pg_hba rules that let only the daemon and standbys connect to a restarted primary. */
import { access, mkdir, readdir, readFile, readlink, rename, rm, symlink } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { exists, makePrivateFolder, readIfThere, writeAtomically } from '../../base/files.ts';
import { signalProcess } from '../../base/proc.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { sqlState } from '../sql/session.ts';
import { GATE_LINK, gateFileIn } from './conffile.ts';
import { readSetting } from './conftext.ts';
import { gateLines, type HbaFiles, quoteUser } from './hba.ts';

/**
 * hba_file leads through the link <state>/tenure-hba: to <state>/tenure-hba.shut/rules while the gate is closed,
 * then to the directory of the user's file, so that relative names in that file still resolve.
 * This directory is removed last, after the reload: while it exists, the gate may still be closed.
 */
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

function shutFolder(gate: string): string {
  return join(dirname(dirname(gate)), SHUT);
}

/**
 * Puts a shut gate there, for the next start.
 * @param own the user's file
 * @returns what the server is to read instead
 * @throws PostgresError there can be none, and why
 */
export async function createGate({ places, options }: Parts, own: string): Promise<string> {
  const auto = await readIfThere(join(places.dataDir, 'postgresql.auto.conf'));
  if (readSetting(auto ?? '', 'hba_file') !== null)
    throw new PostgresError('hba_file is set by ALTER SYSTEM');
  const { superuser, rewind } = options;
  const accounts = [superuser.username, ...(rewind === undefined ? [] : [rewind.username])];
  const lines = await gateLines(own, [...new Set(accounts)], files);
  if (lines === null) throw new PostgresError(`${own} cannot be read`);
  // PostgreSQL does not start without any line, nor is it of use when the daemon cannot ask it.
  if (!lines.some((line) => line.includes(quoteUser(superuser.username))))
    throw new PostgresError(
      `no line of ${own} matches user ${superuser.username} by name or with "all"`,
    );
  const shut = join(places.stateDir, SHUT);
  const link = join(places.stateDir, GATE_LINK);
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

/** Of a start without a gate. What stays is in nobody's way: no server reads it. */
export async function removeGate({ places, log }: Parts): Promise<void> {
  try {
    await rm(join(places.stateDir, GATE_LINK), { force: true });
    await rm(join(places.stateDir, SHUT), { recursive: true, force: true });
  } catch (error) {
    log('info', `could not remove the files of a previous client gate: ${messageOf(error)}`);
  }
}

/** A running primary whose generated postgresql.conf this is is not known to read the user's own rules. */
export async function isGateClosed(conf: string): Promise<boolean> {
  const gate = gateFileIn((await readIfThere(conf)) ?? '');
  if (gate === null) return false;
  if (await exists(shutFolder(gate))) return true;
  return await access(gate).then(
    () => false,
    () => true,
  );
}

/**
 * Lets everybody in whom the user's file lets in. May be called again after it was cut short.
 * @throws PostgresError the user's file is not one that PostgreSQL reads, or that cannot be asked
 */
export async function openGate(parts: Parts): Promise<void> {
  await parts.configuration.queue.take(
    'opening the client gate',
    OPEN_MS,
    async () => await open(parts),
  );
}

async function open(parts: Parts): Promise<void> {
  const { places, configuration } = parts;
  const gate = gateFileIn((await readIfThere(places.conf)) ?? '');
  if (gate === null) return;
  const own = await readlink(join(shutFolder(gate), OWN)).catch(() => dirname(configuration.hba));
  await point(dirname(gate), own);
  tellServer(parts);
  await refuseWrong(parts, join(own, basename(gate)));
  await rm(shutFolder(gate), { recursive: true, force: true });
}

function tellServer({ postmaster }: Parts): void {
  const running = postmaster.current();
  if (running === null) throw new PostgresError('PostgreSQL is not running');
  signalProcess(running, 'SIGHUP');
}

/** A server that cannot read the file goes on with the rules that it has: the gate's. */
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
 * The daemon itself is turned away, so that nobody would ever open the gate.
 * @returns what was done about it
 */
export async function abandonGate(parts: Parts, why: string): Promise<string> {
  try {
    const gate = gateFileIn((await readIfThere(parts.places.conf)) ?? '');
    if (gate === null) return why;
    await point(dirname(gate), await readlink(join(shutFolder(gate), OWN)));
    tellServer(parts);
    await rm(shutFolder(gate), { recursive: true, force: true });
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
