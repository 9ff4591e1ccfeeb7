/**
 * npm run overload: a three-node cluster under pgbench on a machine with twice as much to do as it
 * has processors. Nobody may lose the lease for that. Exit code 1 when a leader was demoted.
 */
import { cpus, loadavg } from 'node:os';
import { Cluster, type Lab, pause } from '../../test/support/lab/index.ts';
import { runScript } from '../../test/support/lab/script.ts';
import { Options } from '../lib/options.ts';
import { appendResult, mustBeWritable } from '../lib/output.ts';
import { table } from '../lib/table.ts';
import { QUORUM_WITH_TAKEOVER, waitForVoters } from '../lib/takeover.ts';
import { anyOf, difference, type Evidence, readEvidence } from './evidence.ts';
import { makeTables, startBurners, startPgbench } from './load.ts';

const options = Options.parse(
  'npm run overload -- [OPTIONS]',
  {
    minutes: 'string',
    seed: 'string',
    out: 'string',
    burners: 'string',
    rate: 'string',
    loaded: 'boolean',
    takeover: 'boolean',
  },
  `  --minutes N        duration (default 5)
  --seed N           seed of the load (default 1)
  --burners N        busy processes (default two for each processor)
  --loaded           start no busy processes: the machine is already loaded
  --takeover         use quorum mode with takeover_after: 1s
  --rate N           pgbench transactions per second (default: unlimited)
  --out FILE         append the result of each minute to FILE as a line of JSON
  here ttl defaults to 10, and loop_wait and retry_timeout to a third of ttl`,
);

const minutes = options.number('minutes') ?? 5;
const seed = options.number('seed') ?? 1;
const ttl = options.number('ttl') ?? 10;
const third = Math.max(1, Math.floor(ttl / 3));
const timing = {
  ttl,
  loop_wait: options.number('loop-wait') ?? third,
  retry_timeout: options.number('retry-timeout') ?? third,
};
const out = options.text('out');
const takeover = options.flag('takeover');
const rate = options.number('rate');
const burners = options.flag('loaded') ? 0 : (options.number('burners') ?? 2 * cpus().length);

const MINUTE_MS = 60_000;
const DEADLINE_MS = 180_000;

interface Watched {
  readonly logs: readonly string[];
  readonly watch: string;
}

/** `etcdctl watch` on the leader key, from now on. */
async function watchLeader(lab: Lab, cluster: Cluster): Promise<string> {
  const key = `/service/${cluster.scope}/leader`;
  const endpoints = `--endpoints=${cluster.etcd.urls.join(',')}`;
  const { log } = await lab.spawn(['etcdctl', endpoints, 'watch', '--prev-kv', key], {
    name: 'leader-key',
    cwd: lab.path('watch'),
    env: { ETCDCTL_API: '3' },
  });
  return log;
}

const read = ({ logs, watch }: Watched): Evidence => readEvidence(logs, watch);

async function overload(lab: Lab): Promise<number> {
  const dcs = { ...timing, ...(takeover && QUORUM_WITH_TAKEOVER) };
  const cluster = await Cluster.create(lab, { ...options.cluster(), dcs });
  await cluster.startDaemons();
  let primary = await cluster.healthy(DEADLINE_MS);
  await makeTables(primary);
  if (takeover) await waitForVoters(cluster, DEADLINE_MS);
  const watched = {
    logs: cluster.nodes.map(({ log }) => log),
    watch: await watchLeader(lab, cluster),
  };
  let load = await startPgbench(lab, primary, { seed, rate });
  await startBurners(lab, seed, burners);
  console.error(
    `${primary.name} is the leader; ttl ${timing.ttl}, loop_wait ${timing.loop_wait}, retry_timeout ${timing.retry_timeout}; pgbench and ${burners} busy processes on ${cpus().length} processors`,
  );
  const first = read(watched);
  let before = first;
  for (let minute = 0; minute < minutes; minute += 1) {
    await pause(Math.min(1, minutes - minute) * MINUTE_MS);
    if (!load.isAlive()) {
      primary = await cluster.waitForPrimary({ deadlineMs: DEADLINE_MS });
      load = await startPgbench(lab, primary, { seed, rate });
    }
    const now = read(watched);
    const found = difference(before, now);
    before = now;
    if (out !== undefined)
      appendResult(out, {
        ttl,
        seed,
        minutes: Math.min(1, minutes - minute),
        ...found,
        load: (loadavg()[0] ?? 0) / cpus().length,
      });
    console.error(
      `minute ${minute + 1}: ${JSON.stringify(found)}, load ${loadavg()[0]?.toFixed(1)}`,
    );
  }
  const all = difference(first, before);
  console.log(totals(all).join('\n'));
  if (anyOf(all))
    for (const node of cluster.nodes) console.error(`--- ${node.name}\n${node.daemon?.tail(40)}`);
  return anyOf(all) ? 1 : 0;
}

function totals({ demotions, fenceShots, leaderChanges, takeovers }: Evidence): string[] {
  const row = [ttl, minutes, demotions, fenceShots, leaderChanges, takeovers].map(String);
  const head = ['ttl', 'minutes', 'demotions', 'fencing events', 'leader changes', 'takeovers'];
  return table([head, row], [0, 1, 2, 3, 4, 5]);
}

if (out !== undefined) mustBeWritable('--out', out);
await runScript(overload);
