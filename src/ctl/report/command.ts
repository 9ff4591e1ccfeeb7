/** `report`: writes one archive from which a fault can be understood afterwards. A source that fails is listed in it. */
import { PassThrough, Readable } from 'node:stream';
import { text as readText } from 'node:stream/consumers';
import { clock, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { readJson } from '../../base/json-file.ts';
import { isRoot } from '../../base/users/account.ts';
import { TENURE_VERSION } from '../../base/version.ts';
import { hexEscape } from '../../health/remedies.ts';
import { recoveryFiles } from '../../machines/recovery/files.ts';
import { keptKeysSchema, registryOf } from '../../machines/recovery/kept-keys.ts';
import type { Machine } from '../../machines/settings.ts';
import type { MemberAddress } from '../../peers/member-status.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { Described, Session } from '../../procedures/session.ts';
import { StreamTerminal, type Terminal } from '../../procedures/terminal.ts';
import { reportText } from '../doctor/command.ts';
import { gather } from '../doctor/gather.ts';
import { examineWithHistory } from '../doctor/with-history.ts';
import { history } from '../history.ts';
import { listMembers } from '../member-list.ts';
import { why } from '../why.ts';
import { safeName, tarGzip } from './archive.ts';
import { Collection, type Folder, READ_MS } from './collection.ts';
import { readJournal } from './journal.ts';
import { findLocalMember } from './local-member.ts';
import { localPart } from './local-part.ts';
import { Mask } from './mask.ts';
import { memberFolder, targetsOf } from './members.ts';
import { openOutput } from './output.ts';

export interface ReportOptions {
  readonly output?: string;
  readonly queryText: boolean;
}

interface Source {
  readonly cluster: string | undefined;
  readonly configFile: string | undefined;
  /** `-d` names the cluster, which need not be that of this machine. */
  readonly elsewhere: boolean;
  /** Gives up root. */
  open(): Promise<readonly Session[]>;
}

/** @throws CtlError nothing was collected, or the archive cannot be written */
export async function report(
  terminal: Terminal,
  { output: file, queryText }: ReportOptions,
  source: Source,
): Promise<Described> {
  const time = clock.wall();
  const top = `tenure-report-${time.toISOString().replace(/[-:]|\.\d+/g, '')}`;
  const output = openOutput(file ?? `${top}.tar.gz`);
  try {
    const { scope, folders } = await collect(source, queryText);
    const missing = [...folders].flatMap(([path, folder]) =>
      Object.entries(folder.missing).map(([what, cause]) =>
        `  ${path.replace('members/', '')}, ${what}: ${cause}`.replace(/\p{Cc}/gu, hexEscape),
      ),
    );
    const gaps =
      missing.length === 0 ? ['Everything was collected.'] : ['Not collected:', ...missing];
    const queries = queryText
      ? 'Query text is included'
      : 'Query text is omitted, as are log lines of unknown form';
    const notice = `Secrets are hidden. ${queries}. Look through the files before you share them.`;
    const heading = `Cluster ${scope} at ${time.toISOString()}, by tenurectl ${TENURE_VERSION}`;
    const readme = [
      heading,
      notice,
      'Begin in cluster/: why.txt has the present roles, history.txt the failovers, and doctor.txt the findings.',
      'The logs have only their newest lines.',
      '',
      ...gaps,
      '',
    ];
    const files = new Map([[`${top}/README.txt`, readme.join('\n')]]);
    for (const [path, folder] of folders)
      for (const [name, text] of Object.entries(folder.files))
        files.set(`${top}/${path}/${name}`, text);
    const archive = await tarGzip(files, time);
    await output.write(archive);
    const result = `Wrote ${output.name} (${Math.ceil(archive.length / 1024)} kB)`;
    terminal[file === '-' ? 'warn' : 'say']([...gaps, result, notice].join('\n'));
    return missing.length === 0 ? 'complete' : 'incomplete';
  } catch (error) {
    output.discard();
    throw error;
  }
}

async function collect(
  { cluster, configFile, elsewhere, open }: Source,
  queryText: boolean,
): Promise<{ scope: string; folders: Map<string, Folder> }> {
  // Perhaps only root can read the journal.
  const journal = elsewhere ? null : await readJournal();
  const mask = new Mask(queryText);
  const shared = new Collection(mask);
  let failure: unknown;
  const [session = null] = await open().catch((error: unknown) => {
    failure = error;
    return [];
  });
  // A member's files name programs, which root must not run.
  const found = isRoot()
    ? null
    : await findLocalMember({ configFile, environment: process.env }, mask);
  const local = !elsewhere && found?.scope === (cluster ?? found?.scope) ? found : null;
  const scope = session?.scope ?? local?.scope;
  if (scope === undefined) throw failure;
  if (session === null) shared.lack('etcd and the REST API', messageOf(failure));
  const members = session ? await addCluster(shared, session, mask) : [];
  if (local) members.push({ name: local.name, apiUrl: session?.localApiUrl ?? null });
  if (members.length === 0 && !shared.files['doctor.txt'])
    throw new CtlError(shared.missing['doctor.txt'] ?? '');
  const machine = local?.machine ?? null;
  const own = local && (await localPart(local, mask, { journal, queryText }));
  const means = { scope, session, machine, mask, queryText };
  const parts = await Promise.all(
    targetsOf(members, machine, await machineNames(machine)).map((target) =>
      memberFolder(means, target, target.name === own?.name ? own : null),
    ),
  );
  const folders = new Map<string, Folder>([['cluster', shared]]);
  for (const [index, part] of parts.entries()) {
    const path = `members/${safeName(part.name)}`;
    folders.set(folders.has(path) ? `members/${index}-${safeName(part.name)}` : path, part);
  }
  return { scope, folders };
}

/** @returns the members that any source knows, including absent ones */
async function addCluster(
  into: Collection,
  session: Session,
  mask: Mask,
): Promise<MemberAddress[]> {
  const [view, facts, list] = [session.store.read(), gather(session, []), listMembers(session)];
  const changes = session.store.readConfigHistory();
  const decisions = outputOf(session, (one) => why(async () => [one], [], 'pretty'));
  const failovers = outputOf(session, (one) => history(one, 'pretty'));
  await Promise.allSettled([view, facts, list, changes, decisions, failovers]);
  const seen = await view.catch(() => null);
  mask.learn(seen?.config);
  await into.add('why.txt', () => decisions);
  await into.add('history.txt', () => failovers);
  await into.add('etcd.json', () => view);
  await into.add('config-history.json', () => changes);
  await into.add('doctor.txt', async () => reportText(examineWithHistory(await facts)));
  await into.add('facts.json', () => facts);
  const listed = await list.catch((error: unknown) => into.lack('the list of members', error));
  const status = (await facts.catch(() => null))?.status;
  return [
    ...(listed?.members ?? []),
    ...(seen?.expected?.members ?? []),
    ...(status?.known ? status.value.members : []),
  ];
}

/** What a command that asks no question would print. */
async function outputOf(
  session: Session,
  command: (session: Session) => Promise<unknown>,
): Promise<string> {
  const output = new PassThrough();
  const terminal = new StreamTerminal({ input: Readable.from([]), output, errors: output });
  await command({ ...session, terminal });
  return await readText(output.end());
}

/** By address, from this machine's copy of the registry. */
async function machineNames(machine: Machine | null): Promise<Map<string, string>> {
  if (machine === null) return new Map();
  const copy = readJson(recoveryFiles(machine.layout).keys, keptKeysSchema, 'ignore');
  const kept = await within(clock, READ_MS, 'reading', copy).catch(() => null);
  const machines = registryOf(machine.scope, kept?.values ?? {})?.machines;
  return new Map(machines?.map(({ address, name }) => [address, name]));
}
