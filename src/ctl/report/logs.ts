/** Finds this machine's logs: in the journal, in a container's copies, in `log.dir`, and in PostgreSQL's `log_directory`. */
import { open, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { isContainerMachine, LOG_FOLDER } from '../../base/container.ts';
import { entriesOf, unlessMissing } from '../../base/files.ts';
import type { Config } from '../../config/config.ts';
import type { Collection } from './collection.ts';
import type { Journal, JournalEntry } from './journal.ts';
import { serverLogFilter } from './query-text.ts';

const LOG_BYTES = 1024 * 1024;
/** PostgreSQL writes to none of these. */
const OTHER_SERVICES = ['tenure-etcd', 'tenure-machine', 'tenure-haproxy', 'tenure-pgbouncer'];

export interface LogSources {
  readonly config: Config | null;
  /** The settings in PostgreSQL's files. */
  readonly parameters: Readonly<Record<string, string>>;
  readonly journal: Journal;
  readonly queryText: boolean;
}

type Line = Pick<JournalEntry, 'time' | 'text'>;

export async function addLogs(into: Collection, sources: LogSources): Promise<void> {
  const { config, parameters, journal, queryText } = sources;
  const add = (unit: string, read: () => Promise<readonly Line[]>): Promise<void> =>
    into.add(`logs/${unit}.log`, async () => logText(unit, await read(), queryText));
  if (journal?.known) {
    for (const [unit, lines] of Map.groupBy(journal.value, (entry) => entry.unit))
      await add(unit, async () => lines);
  } else if (journal) into.lack('the journal', journal.why);
  else if (isContainerMachine()) {
    for (const unit of [...OTHER_SERVICES, 'tenure@main'])
      await add(unit, async () => (await rotatedLines(join(LOG_FOLDER, unit))).map(timedLine));
  } else
    into.lack(
      "the services' output",
      'there is no journal; get it from the container engine or the supervisor',
    );
  if (config === null) return;
  const { dir } = config.log;
  if (dir !== undefined)
    await into.add('logs/log-dir.log', async () => {
      const lines = await rotatedLines(join(dir, 'patroni.log'));
      if (lines.length === 0) throw new Error(`${dir} has no log`);
      return lines.join('\n');
    });
  if (!(parameters.log_destination ?? 'stderr').includes('stderr'))
    into.lack('logs/postgresql.log', 'log_destination does not include stderr');
  else if (/^(on|t|y|1)/i.test(parameters.logging_collector ?? ''))
    await add('postgresql', () => collectorLines(config.postgresql.data_dir, parameters));
}

function logText(unit: string, lines: readonly Line[], queryText: boolean): string | null {
  if (lines.length === 0) return null;
  const filter = OTHER_SERVICES.includes(unit) ? String : serverLogFilter(queryText);
  const kept = lines.flatMap(({ time, text }) => {
    const shown = filter(text);
    return shown === null ? [] : [time ? `${time} ${shown}` : shown];
  });
  let room = LOG_BYTES;
  const tooOld = kept.findLastIndex((line) => {
    room -= line.length + 1;
    return room < 0;
  });
  return kept.slice(tooOld + 1).join('\n');
}

/** deploy/containers/service.sh puts the time and a space before each line. */
function timedLine(line: string): Line {
  const space = line.indexOf(' ');
  return { time: line.slice(0, space), text: line.slice(space + 1) };
}

/** Each start begins a new file, so the current one rarely has the fault. */
async function collectorLines(
  dataDir: string,
  { log_directory = 'log', log_filename = 'postgresql-%' }: LogSources['parameters'],
): Promise<Line[]> {
  const folder = resolve(dataDir, log_directory);
  const [prefix = ''] = log_filename.split('%');
  const files = await Promise.all(
    (await entriesOf(folder))
      .filter((name) => name.startsWith(prefix) && !/\.(csv|json|gz|xz|zst|bz2)$/.test(name))
      .map(async (name) => ({ name, found: await stat(join(folder, name)) })),
  );
  const newest = files
    .filter(({ found }) => found.isFile())
    .sort((a, b) => b.found.mtimeMs - a.found.mtimeMs);
  if (newest.length === 0) throw new Error(`${folder} has no log`);
  const lines = await lastLinesOf(newest.map(({ name }) => join(folder, name)));
  return lines.map((text) => ({ time: '', text }));
}

export function rotatedLines(path: string, bytes = LOG_BYTES): Promise<string[]> {
  return lastLinesOf([path, `${path}.1`], bytes);
}

/** Returns only whole lines, since half a secret could not be recognized. @param paths the newest first */
async function lastLinesOf(paths: readonly string[], bytes = LOG_BYTES): Promise<string[]> {
  const files: string[][] = [];
  let room = bytes;
  for (const path of paths) {
    await using file = room > 0 ? await open(path).catch(unlessMissing) : null;
    if (file === null) continue;
    const { size } = await file.stat();
    const length = Math.min(size, room);
    const { buffer } = await file.read(Buffer.alloc(length), 0, length, size - length);
    files.unshift(
      buffer
        .toString()
        .split('\n')
        .slice(length < size ? 1 : 0, -1),
    );
    room -= length;
  }
  return files.flat();
}
