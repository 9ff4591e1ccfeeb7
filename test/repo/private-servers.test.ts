/** Every server that Tenure starts for itself gets its settings from src/postgres/conf/private-settings.ts. */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';

const SRC = resolve(import.meta.dirname, '../../src');
const LIST = 'postgres/conf/private-settings.ts';

/** Code that finds one of the programs which can start a server, or that runs single-user mode. */
const FINDS_PROGRAM =
  /\b(?:toolFor|toolOf|find|join|resolve|program)\([^\n']*'(?:postgres|pg_ctl|pg_upgrade)'|'--single',/;
const USES_LIST = /\bprivate(?:Settings|Arguments)\(/;

/** A file belongs here only if it starts no server, or the one for the clients. */
const WITHOUT_LIST = {
  "starts the member's own server": ['postgres/process/start.ts'],
  'passes the program to backup/isolated-server.ts': [
    'backup/recover.ts',
    'restore/copy-server.ts',
  ],
  'finds the programs for a trial on a new, empty cluster': ['ctl/machines/certificate/command.ts'],
  'only asks for a setting or the version': [
    'ctl/machines/setup/container/inspect-volume.ts',
    'ctl/machines/setup/postgres-version.ts',
    'ctl/report/local-part.ts',
    'postgres/conf/validate.ts',
    'postgres/parts.ts',
    'postgres/rewind/archive.ts',
    'preflight/parameter-check.ts',
    'upgrade/checks.ts',
    'upgrade/programs.ts',
  ],
  'only inspects the file, or prints its path': [
    'config/owner.ts',
    'ctl/machines/leave/command.ts',
    'ctl/machines/leave/former-data.ts',
    'daemon/indexes/libraries.ts',
    'postgres/diagnostics/own-roles.ts',
    'postgres/probe/installed-binaries.ts',
    'postgres/process/promote.ts',
    'postgres/requirements/check.ts',
    'postgres/requirements/packages.ts',
    'postgres/requirements/watch.ts',
  ],
};

function filesWhere(holds: (text: string) => boolean): string[] {
  return readdirSync(SRC, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts') && holds(readFileSync(join(SRC, file), 'utf8')))
    .sort();
}

it('gives the list to every server, unless the file that starts it is a known exception', () => {
  expect(filesWhere((text) => FINDS_PROGRAM.test(text) && !USES_LIST.test(text))).toEqual(
    Object.values(WITHOUT_LIST).flat().sort(),
  );
});

it('has no second list', () => {
  const turnsOff =
    /\b(?:max_logical_replication_workers|max_worker_processes)(?:: '|=|', value: ')0\b/;
  expect(filesWhere((text) => turnsOff.test(text))).toEqual([LIST]);
});
