/**
 * Scans a restored backup. A table that has lost its end passes every checksum, and if nothing points into it, only the
 * running members still know that it was longer.
 */
import type { Clock } from '../base/clock.ts';
import { parseLsn } from '../core/model/lsn.ts';
import { MOST_BLOCKS, type Range, type ScanResult } from '../protocol/scan.ts';
import type { Server } from './catalog.ts';
import { type Inquiry, record } from './confirm.ts';
import { type Copy, LocalCopy } from './copy.ts';
import { Group } from './group.ts';
import { batchesOf, rangesOf } from './ranges.ts';
import { FIRST_DIGEST } from './reader/messages.ts';
import { runScan } from './scan.ts';
import { type Fork, isCompared } from './sweep.ts';

/** The first pages of a gap are enough to show that it has held rows. */
const BLOCKS_PER_GAP = 1024;

export interface Restored {
  readonly clock: Clock;
  /** It has been promoted at the end of the archive. */
  readonly server: Server;
  /** The timeline that it has replayed. */
  readonly timeline: number;
  readonly members: readonly Copy[];
}

/** @throws Error the restored server does not answer */
export async function scanRestored(
  { clock, server, timeline, members }: Restored,
  signal: AbortSignal,
): Promise<ScanResult> {
  const [row] = await server.query(
    'SELECT pg_last_wal_replay_lsn() AS lsn, system_identifier FROM pg_control_system()',
  );
  const end = parseLsn(row?.lsn ?? '0/0');
  const own = new LocalCopy('the restored copy', server, clock);
  const running = new Group(own, members);
  await running.ask(async (member) => {
    const state = await member.flush(0);
    if (state.systemIdentifier !== row?.system_identifier || state.timeline !== timeline)
      throw new Error('it has another history');
    if (state.position < end) throw new Error('it is behind the archive');
  });
  try {
    return await runScan({ clock, own, peers: [] }, { pace: 'full' }, signal, {
      onRead: (inquiry, forks) => findLostPages(inquiry, running, end, forks),
    });
  } finally {
    own.close();
  }
}

/**
 * The members have replayed at least as far as `end`, so they have made every truncation that the copy has. A page of
 * theirs that holds something, and whose LSN is not later than `end`, must therefore exist in the copy too.
 */
async function findLostPages(
  inquiry: Inquiry,
  running: Group,
  end: number,
  all: readonly Fork[],
): Promise<void> {
  const forks = new Map(
    all.filter(({ format }) => isCompared(format)).map((fork) => [fork.file, fork]),
  );
  const ask = async (ranges: readonly Range[]) =>
    (
      await running.ask((member) => member.digests({ ranges, horizon: end, pace: 'full' }))
    ).values();
  const lengths = [...forks.values()].map(({ file, format }) => ({
    file,
    format,
    from: 0,
    count: 0,
  }));
  for (const ranges of batchesOf(lengths, MOST_BLOCKS))
    for (const answer of await ask(ranges))
      for (const [index, { file }] of ranges.entries()) {
        const fork = forks.get(file) as Fork;
        fork.longest = Math.max(fork.longest, answer.lengths[index] ?? 0);
      }
  const gaps = [...forks.values()].flatMap((fork) =>
    [{ from: fork.length, to: fork.longest }, ...fork.blanks]
      .filter(({ from, to }) => from < to)
      .flatMap(({ from, to }) => [
        ...rangesOf(fork, { from, to: Math.min(to, from + BLOCKS_PER_GAP) }, MOST_BLOCKS),
      ]),
  );
  for (const ranges of batchesOf(gaps, MOST_BLOCKS))
    for (const { digests } of await ask(ranges)) {
      let offset = 0;
      const lost = ranges.flatMap(({ file, from, count }) => {
        offset += count;
        const index = digests
          .subarray(offset - count, offset)
          .findIndex((one) => one >= FIRST_DIGEST);
        if (index < 0) return [];
        return from < (forks.get(file) as Fork).length
          ? { file, block: from + index, kind: 'differs' as const }
          : { file, block: null, kind: 'short-file' as const };
      });
      await record(inquiry, lost);
    }
}
