/** What this machine's data directory holds. It is read from the files, because PostgreSQL may be stopped. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import { clock } from '../../base/clock.ts';
import { exists, readIfThere } from '../../base/files.ts';
import { type Config, postgresOptions } from '../../config/index.ts';
import { parseLsn } from '../../core/model/lsn.ts';
import { run } from '../../postgres/exec/run.ts';
import { Tools } from '../../postgres/exec/tools.ts';
import { placesOf } from '../../postgres/options.ts';
import { parseControlData } from '../../postgres/wal/controlfile.ts';
import type { WalSearch } from '../../postgres/wal/wal-end.ts';
import { segmentName } from '../../postgres/wal/wal-math.ts';
import { output } from '../system/programs.ts';

const STALL_MS = 20_000;
const SEARCHED_SEGMENTS = 8;

export const commitSchema = z.object({ lsn: z.number(), time: z.string() });
export type Commit = z.infer<typeof commitSchema>;

/** Prepares a search of the data directory's WAL. @throws Error the directory holds no complete copy */
export async function openWal(config: Config): Promise<WalSearch> {
  const options = { ...postgresOptions(config), clock, log: () => undefined };
  const places = placesOf(options);
  const version = await readIfThere(join(places.dataDir, 'PG_VERSION'));
  if (version === null) {
    const aside = ['restore', 'upgrade', 'rejoin-site']
      .map((name) => `${places.dataDir}.${name}`)
      .find(existsSync);
    const hint = aside === undefined ? '' : `; ${aside} may have earlier data`;
    throw new Error(`${places.dataDir} holds no database${hint}`);
  }
  if (await exists(join(places.stateDir, 'work.json')))
    throw new Error('a clone or rewind has not finished');
  const tools = new Tools(options.binDir, options.binNames, places.stateDir);
  const control = parseControlData(
    await output(tools.find('pg_controldata', Number(version)), '-D', places.dataDir),
  );
  return {
    places,
    control,
    clock,
    waldump: tools.find('pg_waldump', Number(version)),
    timeoutMs: STALL_MS,
  };
}

export async function lastCommitIn(
  { waldump }: WalSearch,
  segment: string,
): Promise<Commit | null> {
  const args = ['--rmgr=Transaction', segment];
  const { stdout } = await run({
    file: waldump,
    args,
    env: { TZ: 'UTC' },
    clock,
    stallMs: STALL_MS,
  });
  const commits = stdout.matchAll(
    /lsn: (\w+\/\w+), prev \S+ desc: COMMIT(?:_PREPARED \d+:)? (\S+ \S+ UTC)/g,
  );
  const [, lsn, time] = [...commits].at(-1) ?? [];
  return lsn === undefined || time === undefined ? null : { lsn: parseLsn(lsn), time };
}

/** Finds the last commit in the local WAL. Null: the newest segments have none. */
export async function lastLocalCommit(
  wal: WalSearch,
  end: { readonly timeline: number; readonly lsn: number },
): Promise<Commit | null> {
  const size = wal.control.walSegmentSize;
  for (let back = 0; back < SEARCHED_SEGMENTS; back++) {
    const path = join(wal.places.wal, segmentName(end.timeline, end.lsn - 1 - back * size, size));
    if (!(await exists(path))) break;
    const commit = await lastCommitIn(wal, path);
    if (commit !== null) return commit;
  }
  return null;
}
