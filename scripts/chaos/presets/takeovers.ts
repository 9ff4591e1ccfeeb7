/** npm run takeovers: faults of the primary that must lead to a takeover, on three machines with long queries on the standbys. */
import { THREE_MACHINES } from '../../../test/support/lab/machines.ts';
import { blockReplay, createReportTable, Reader } from '../../../test/support/lab/readers.ts';
import { summary } from '../../bench/statistics.ts';
import { flag, parseOptions, wholeNumber } from '../../lib/options.ts';
import { settingsOf, UNLIMITED_TAKEOVERS } from '../../lib/settings.ts';
import { table } from '../../lib/table.ts';
import type { FaultName } from '../faults.ts';
import { DRIVER_OPTIONS, type Preset } from '../preset.ts';
import { sum } from '../report.ts';
import type { Case, Round } from '../round.ts';
import type { Scene } from '../scene.ts';
import { pick } from '../site.ts';

/** Each query spans several takeovers, unless its server stops or cancels it. */
const QUERY_MS = 20_000;
/** Longer than a takeover. If no commit needs that standby, it stays behind until the query ends. */
const BLOCKING_QUERY_MS = 6000;
/** Longer than hang_timeout, and shorter than what is left of a lease. */
const TAKEOVER_MS = 20_000;
/** A leader that still reaches etcd may change /sync first, which rightly prevents a takeover. */
const ATTEMPTS = 3;
/** pg_rewind copies all of it in each round. */
const LITTLE_WAL = { max_wal_size: '32MB', wal_keep_size: '16MB', min_wal_size: '4MB' };

interface Fault extends Pick<Case, 'title' | 'kind'> {
  readonly lingersMs?: number;
  readonly blocksReplay?: true;
}

const fault = (title: string, kind: FaultName): Fault => ({ title, kind });

const KILLED = fault('killed', 'node killed');
const CUT_OFF = {
  ...fault('cut from standbys and etcd', 'machine cut from members'),
  lingersMs: 2000,
};
/** Its machine accepts connections, so the takeover waits for hang_timeout. That makes it too slow for every pass. */
const HUNG = fault('stands still until it is replaced', 'node stopped');
const HUNG_EVERY = 25;
const IN_NAMESPACES: readonly Fault[] = [
  fault('loses power', 'machine loses power'),
  fault('killed while a standby lags', 'node killed while a standby lags'),
  fault('frozen', 'machine frozen'),
  CUT_OFF,
  fault('cut from standbys', 'machine cut from members but etcd'),
  {
    ...fault('loses power while a query blocks replay', 'machine loses power'),
    blocksReplay: true,
  },
  fault('cut from standbys, etcd and clients', 'machine cut from members and clients'),
  KILLED,
];
/** A defect that the check of the lists must find. */
const PLANTED: Fault = { ...CUT_OFF, kind: 'machine cut from members, and not suspended' };

/** A slow machine is not a dead one. The rows afterwards take longer than takeover_after. */
const STANDS_STILL: Case = {
  title: 'stands still for 4 s',
  kind: 'node stopped',
  lasts: 4000,
  rowsAround: 80,
  expects: ['no demotion', 'same sessions'],
};

export function takeovers(args: readonly string[]): Preset {
  const options = parseOptions('npm run takeovers --', args, {
    count: wholeNumber('takeovers: half with synchronous_mode: quorum, half with on (default 100)'),
    plant: flag('keep the cut-off primary running, which must fail the run'),
    ...DRIVER_OPTIONS,
  });
  const { count = 100, plant = false } = options;
  return {
    title: 'takeovers',
    label: 'takeovers',
    options,
    setup: {
      mode: 'quorum',
      cluster: {
        dcs: settingsOf({}, { ...UNLIMITED_TAKEOVERS, postgresql: { parameters: LITTLE_WAL } }),
      },
      layout: THREE_MACHINES,
      deadlineMs: 90_000,
    },
    async prepare(scene) {
      if (scene.network === null) {
        if (plant) throw new Error('--plant needs network namespaces');
        console.log('no network namespaces: power loss, freezes and partitions are not tested');
      }
      await createReportTable(await scene.primary(), 'report');
      for (const node of scene.cluster.nodes) new Reader(scene.lab, node, 'report', QUERY_MS);
    },
    async *cases(scene, rounds) {
      for await (const one of casesOf(scene, rounds, count, plant)) {
        yield one;
        if (rounds.at(-1)?.violations.length) return;
      }
    },
    fields: (rounds) => ({ acknowledged: sum(rounds, 'acknowledged'), lost: sum(rounds, 'lost') }),
    summary: tableOf,
  };
}

async function* casesOf(
  scene: Scene,
  rounds: readonly Round[],
  count: number,
  plant: boolean,
): AsyncGenerator<Case> {
  const faults = plant ? [PLANTED] : scene.network === null ? [KILLED] : IN_NAMESPACES;
  const inQuorumMode = Math.ceil(count / 2);
  for (let index = 0; index < count; index += 1) {
    if (index === inQuorumMode) await usePriorityMode(scene);
    if (!plant && (index === 0 || index === inQuorumMode)) yield STANDS_STILL;
    const isHung = !plant && index % HUNG_EVERY === HUNG_EVERY - 1;
    const chosen = isHung ? HUNG : (faults[index % faults.length] as Fault);
    const one = caseOf(scene, chosen, Math.floor(index / faults.length));
    for (let attempt = 1; attempt <= ATTEMPTS; attempt += 1) {
      yield { ...one, expects: attempt === ATTEMPTS ? ['takeover'] : [] };
      if (rounds.at(-1)?.takeoverMs !== null) break;
    }
  }
}

/** Every other pass over the faults ends them early, and every other pair of passes picks the other standby. */
function caseOf(scene: Scene, chosen: Fault, pass: number): Omit<Case, 'expects'> {
  const { title, kind, lingersMs = 0 } = chosen;
  const amount = pass % 4 < 2 ? 0.5 : 0;
  const until = pass % 2 === 1 ? 'the key moves' : 'the successor writes';
  return {
    title,
    kind,
    amount,
    lasts: { until, lingersMs, atMostMs: TAKEOVER_MS },
    async prepare(primary) {
      const standby = pick(scene.cluster.others(primary.name), amount);
      if (chosen.blocksReplay) await blockReplay(scene.lab, primary, standby, BLOCKING_QUERY_MS);
    },
  };
}

async function usePriorityMode(scene: Scene): Promise<void> {
  const primary = await scene.primary();
  const body = { synchronous_mode: true };
  const { status, text } = await primary.rest('/config', { method: 'PATCH', body });
  if (status !== 200) throw new Error(`PATCH /config: ${status} ${text}`);
  scene.mode = 'synchronous';
}

function tableOf(rounds: readonly Round[]): string[] {
  const taken = rounds.filter(({ takeoverMs }) => takeoverMs !== null);
  const rows = [...Map.groupBy(taken, (one) => `${one.mode}, ${one.fault}`)].map(([title, own]) => {
    // Ending a fault early can shorten its outage.
    const found = summary(own.filter((one) => !one.endedEarly).map((one) => one.outageMs));
    const outage = found === undefined ? '–' : `${found.median} ms (${found.min}–${found.max})`;
    const silent = Math.max(...own.map((one) => one.silentAfterMs));
    return [title, String(own.length), outage, `${silent} ms`];
  });
  const outage = 'outage through HAProxy: median (min–max)';
  return table([['fault', 'takeovers', outage, "old primary's last answer: max"], ...rows], [1]);
}
