/** The client gate: temporary pg_hba rules that let only the daemon and standbys connect to a restarted server. */

import { access, mkdir, readFile, readlink, rm, symlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { succeeds } from '../../base/attempt.ts';
import { messageOf } from '../../base/errors.ts';
import {
  exists,
  makePrivateFolder,
  readIfThere,
  replaceLink,
  writeAtomically,
} from '../../base/files.ts';
import { signalProcess } from '../../base/proc.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { sqlState } from '../sql/session.ts';
import { rejectLinesIn } from './client-networks.ts';
import { GATE_LINK, gateFileIn } from './conffile.ts';
import { readSetting } from './conftext.ts';
import { gateLines, quoteUser } from './hba.ts';
import { hbaFiles } from './hba-files.ts';

/**
 * hba_file goes through the link <state>/tenure-hba. The link points to <state>/tenure-hba.shut/rules while the
 * gate is closed, and then to the directory of the user's file, so that relative names in that file still resolve.
 * This directory is removed last, after the reload: while it exists, the gate may still be closed.
 */
const CLOSED_DIRECTORY = 'tenure-hba.shut';
const RULES = 'rules';
/** A link in {@link CLOSED_DIRECTORY} to the directory of the user's pg_hba.conf. */
const USER_LINK = 'own';
const QUERY_MS = 2000;
/** Timeout for opening the gate. */
const OPEN_MS = 3000;

function closedDirectory(gate: string): string {
  return join(dirname(dirname(gate)), CLOSED_DIRECTORY);
}

/**
 * Creates a closed gate for the next start.
 * @param own the path of the user's pg_hba.conf
 * @returns the path to use as hba_file
 * @throws PostgresError if a gate cannot be used
 */
export async function createGate({ places, options }: Parts, own: string): Promise<string> {
  const auto = await readIfThere(join(places.dataDir, 'postgresql.auto.conf'));
  if (readSetting(auto ?? '', 'hba_file') !== null)
    throw new PostgresError('hba_file is set by ALTER SYSTEM');
  const { superuser, rewind } = options;
  const accounts = [superuser.username, ...(rewind === undefined ? [] : [rewind.username])];
  const lines = await gateLines(own, [...new Set(accounts)], hbaFiles);
  if (lines === null) throw new PostgresError(`${own} cannot be read`);
  // PostgreSQL does not start with an empty file, and the daemon must be able to connect.
  if (!lines.some((line) => line.includes(quoteUser(superuser.username))))
    throw new PostgresError(
      `no line of ${own} matches user ${superuser.username} by name or with "all"`,
    );
  const closed = join(places.stateDir, CLOSED_DIRECTORY);
  const link = join(places.stateDir, GATE_LINK);
  await makePrivateFolder(places.stateDir);
  // The server is stopped, so the previous gate is not in use.
  await rm(closed, { recursive: true, force: true });
  await mkdir(join(closed, RULES), { recursive: true, mode: 0o700 });
  await symlink(dirname(own), join(closed, USER_LINK));
  // The block keeps its markers, so that a machine that joins meanwhile can be admitted.
  const rejected = rejectLinesIn(await readFile(own, 'utf8'));
  const text = [
    ...rejected,
    '# Written by Tenure: until standbys have confirmed everything.',
    ...lines,
    '',
  ];
  await writeAtomically(join(closed, RULES, basename(own)), text.join('\n'), 0o600);
  await point(link, join(CLOSED_DIRECTORY, RULES));
  return join(link, basename(own));
}

/** Cleans up before a start without a gate. A failure is harmless, because no server reads these files. */
export async function removeGate({ places, log }: Parts): Promise<void> {
  try {
    await rm(join(places.stateDir, GATE_LINK), { force: true });
    await rm(join(places.stateDir, CLOSED_DIRECTORY), { recursive: true, force: true });
  } catch (error) {
    log('info', `could not remove the files of a previous client gate: ${messageOf(error)}`);
  }
}

/** Whether the running server whose generated postgresql.conf is `conf` may still use the gate's rules. */
export async function isGateClosed(conf: string): Promise<boolean> {
  const gate = gateFileIn((await readIfThere(conf)) ?? '');
  if (gate === null) return false;
  if (await exists(closedDirectory(gate))) return true;
  return !(await succeeds(access(gate)));
}

/**
 * Restores the user's pg_hba rules. It is safe to call again after an interruption.
 * @throws PostgresError if the user's file is invalid or cannot be checked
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
  const own = await readlink(join(closedDirectory(gate), USER_LINK)).catch(() =>
    dirname(configuration.hba),
  );
  await point(dirname(gate), own);
  reloadServer(parts);
  await checkUserRules(parts, join(own, basename(gate)));
  await rm(closedDirectory(gate), { recursive: true, force: true });
}

function reloadServer({ postmaster }: Parts): void {
  const running = postmaster.current();
  if (running === null) throw new PostgresError('PostgreSQL is not running');
  signalProcess(running, 'SIGHUP');
}

/** PostgreSQL keeps the gate's rules if the user's file is invalid. */
async function checkUserRules({ session }: Parts, path: string): Promise<void> {
  try {
    const [wrong] = await session.query(
      'SELECT line_number, error FROM pg_hba_file_rules WHERE error IS NOT NULL LIMIT 1',
      QUERY_MS,
    );
    if (wrong !== undefined)
      throw new PostgresError(
        `${path}, line ${wrong.line_number}: ${wrong.error}; clients are rejected until this line is corrected`,
      );
  } catch (error) {
    // An SQL error, such as a missing privilege, only means that the file cannot be checked.
    if (sqlState(error) === null) throw error;
  }
}

/**
 * Opens the gate early because it rejects the daemon's own login and would otherwise stay closed.
 * @returns a log message that describes the outcome
 */
export async function abandonGate(parts: Parts, why: string): Promise<string> {
  try {
    const gate = gateFileIn((await readIfThere(parts.places.conf)) ?? '');
    if (gate === null) return why;
    await point(dirname(gate), await readlink(join(closedDirectory(gate), USER_LINK)));
    reloadServer(parts);
    await rm(closedDirectory(gate), { recursive: true, force: true });
    return `opened the client gate early because PostgreSQL rejects the daemon's login (${why}); clients may see commits that no standby has confirmed`;
  } catch (error) {
    return `${why}; cannot open the client gate: ${messageOf(error)}`;
  }
}

/** Points the link at `target` atomically. */
async function point(link: string, target: string): Promise<void> {
  await replaceLink(link, target, `${link}.${process.pid}.new`);
}
