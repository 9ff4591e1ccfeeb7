/** Collects this machine's part of a report from its files. It needs no running service, and reads only the files named here. */
import { readFile } from 'node:fs/promises';
import { availableParallelism, freemem, loadavg, release, totalmem, uptime } from 'node:os';
import { basename, join } from 'node:path';
import { json } from 'node:stream/consumers';
import { clock } from '../../base/clock.ts';
import { readIfThere } from '../../base/files.ts';
import { valueAt } from '../../base/objects.ts';
import { isRoot } from '../../base/users/account.ts';
import { TENURE_VERSION } from '../../base/version.ts';
import { postgresqlInForce } from '../../config/bin-dir.ts';
import type { Loaded } from '../../config/index.ts';
import { type Machine, readDocument } from '../../machines/settings.ts';
import { findProgram } from '../../machines/system/programs.ts';
import { fieldsOf } from '../../peers/member-status.ts';
import type { PartRequest } from '../../postgres/exec/report-part.ts';
import { run, runOrThrow } from '../../postgres/exec/run.ts';
import { Collection, type Part, pack, READ_MS } from './collection.ts';
import { type Journal, readJournal } from './journal.ts';
import { findLocalMember, type LocalMember } from './local-member.ts';
import { addLogs, rotatedLines } from './logs.ts';
import { Mask } from './mask.ts';

const DECISION_BYTES = 2 * 1024 * 1024;
const STATE_FILES = ['findings', 'failovers', 'work', 'upgrade', 'restore'];
const VERSION_ARGUMENTS = {
  etcd: '--version',
  haproxy: '-v',
  pgbouncer: '--version',
  pgbackrest: 'version',
};

/** The child process of `runReportPart`. */
export async function packedLocalPart(input: NodeJS.ReadableStream): Promise<string> {
  // The configuration names programs.
  if (isRoot()) throw new Error('this command is not for root; use tenurectl report');
  const request = (await json(input)) as PartRequest;
  const mask = new Mask(request.queryText);
  const [member, journal] = await Promise.all([findLocalMember(request, mask), readJournal()]);
  if (member === null) throw new Error("the member's configuration cannot be read");
  return pack(await localPart(member, mask, { ...request, journal }));
}

export async function localPart(
  member: LocalMember,
  mask: Mask,
  given: Pick<PartRequest, 'queryText' | 'daemonLog'> & { readonly journal: Journal },
): Promise<Part> {
  const { scope, name, machine, loaded, fault, parameters } = member;
  const into = new Collection(mask);
  if (member.unread.length > 0)
    into.lack('some secrets to look for, so check the logs for them', member.unread.join('; '));
  if (fault !== null) into.lack("the daemon's present configuration", fault);
  await Promise.all([
    into.add('versions.json', () => versions(loaded)),
    into.add('system.json', system),
    machine && addMachineFiles(into, machine),
    loaded && addMemberFiles(into, loaded, parameters),
  ]);
  // Masking the long files takes time, which must not count against the limits of those reads.
  if (loaded) await into.add('decisions.jsonl', () => decisions(loaded.config.tenure.state_dir));
  await into.add('logs/daemon.log', () => given.daemonLog || null);
  await addLogs(into, { ...given, config: loaded?.config ?? null, parameters });
  const { files, missing } = into;
  return { scope, name, witness: machine?.witness ?? false, files, missing };
}

async function addMemberFiles(
  into: Collection,
  loaded: Loaded,
  parameters: LocalMember['parameters'],
): Promise<void> {
  const { postgresql, tenure } = loaded.config;
  const { data_dir: data, config_dir: folder } = postgresql;
  const printed = async (file: string, ...args: string[]): Promise<string> =>
    (await runOrThrow({ file, args, clock, timeoutMs: READ_MS })).stdout;
  await Promise.all([
    into.add('config/tenure.json', () => loaded.tree),
    into.add('config/dynamic.json', () => jsonIfThere(join(data, 'patroni.dynamic.json'))),
    into.add('config/postgresql.json', () => {
      if (Object.keys(parameters).length > 0) return { parameters };
      throw new Error(`no settings can be read in ${folder}`);
    }),
    into.add('config/pg_hba.conf', async () =>
      withoutComments(await readFile(parameters.hba_file ?? join(folder, 'pg_hba.conf'), 'utf8')),
    ),
    into.add('pg_controldata.txt', async () =>
      (await printed(toolOf(loaded, 'pg_controldata'), data)).replace(/^Mock auth.*\n/m, ''),
    ),
    into.add('disks.txt', () => printed('df', '-h', data, join(data, 'pg_wal'), tenure.state_dir)),
    ...STATE_FILES.map((name) =>
      into.add(`state/${name}.json`, () => jsonIfThere(join(tenure.state_dir, `${name}.json`))),
    ),
  ]);
}

async function addMachineFiles(into: Collection, { layout }: Machine): Promise<void> {
  await Promise.all([
    ...[layout.machine, layout.etcd].map((path) =>
      into.add(
        `config/${basename(path, '.yml')}.json`,
        async () => (await readDocument(path))?.toJS() ?? null,
      ),
    ),
    ...[layout.haproxy, layout.pgbouncer, layout.pgbouncerDefaults, layout.pgbouncerPools].map(
      (path) =>
        into.add(`config/${basename(path)}`, async () => withoutComments(await readIfThere(path))),
    ),
  ]);
}

/** A comment may hold an old password. Continued lines are joined, so that a secret stays beside its name. */
function withoutComments(text: string | null): string | null {
  return text?.replace(/\\\r?\n/g, '').replace(/^[ \t]*;.*|#.*/gm, '') ?? null;
}

async function jsonIfThere(path: string): Promise<unknown> {
  const text = await readIfThere(path);
  try {
    return text === null ? null : JSON.parse(text);
  } catch {
    // The parser's message quotes the file.
    throw new Error(`${path} is not valid JSON`);
  }
}

async function decisions(stateDir: string): Promise<unknown[]> {
  const lines = await rotatedLines(join(stateDir, 'journal.jsonl'), DECISION_BYTES);
  if (lines.length === 0) throw new Error(`${stateDir} has no decision log`);
  return lines.map((line) => fieldsOf(line));
}

function toolOf({ tree, config }: Loaded, tool: 'postgres' | 'pg_controldata'): string {
  const folder = valueAt(postgresqlInForce(tree), ['bin_dir']);
  return join(
    typeof folder === 'string' ? folder : '',
    String(config.postgresql.bin_name?.[tool] ?? tool),
  );
}

/** Of the installed programs. The members' status has those that run. */
async function versions(loaded: Loaded | null): Promise<object> {
  const ask = async (name: string, file: string | null, argument: string) => {
    if (file === null) return [name, null];
    const result = await run({ file, args: [argument], clock, timeoutMs: READ_MS - 1000 });
    return [name, result.stdout.split('\n')[0] || (result.notStarted ?? 'unknown')];
  };
  const programs = await Promise.all([
    ask('postgres', loaded && toolOf(loaded, 'postgres'), '--version'),
    ...Object.entries(VERSION_ARGUMENTS).map(([name, word]) => ask(name, findProgram(name), word)),
  ]);
  return { tenure: TENURE_VERSION, node: process.version, ...Object.fromEntries(programs) };
}

async function system(): Promise<object> {
  return {
    time: clock.wall().toISOString(),
    timeZone: Intl.DateTimeFormat().resolvedOptions().timeZone,
    system: /^PRETTY_NAME="?([^"\n]*)/m.exec((await readIfThere('/etc/os-release')) ?? '')?.[1],
    kernel: release(),
    architecture: process.arch,
    processors: availableParallelism(),
    load: loadavg(),
    memoryBytes: totalmem(),
    availableBytes: freemem(),
    uptimeSeconds: uptime(),
  };
}
