/**
 * npm run overload: a three-node cluster under pgbench on a machine with twice as much to do as it
 * has processors. Nobody may lose the lease for that. Exit code 1 when a leader was demoted or, with
 * --takeover, a standby left /sync and did not return.
 */
import { readFileSync } from 'node:fs';
import { cpus, loadavg } from 'node:os';
import { Cluster, type Lab, pause } from '../../test/support/lab/index.ts';
import { sampleSettings } from '../../test/support/lab/sample.ts';
import { runScript } from '../../test/support/lab/script.ts';
import { saveLogs } from '../lib/logs.ts';
import { Options } from '../lib/options.ts';
import { appendResult, mustBeWritable } from '../lib/output.ts';
import { table } from '../lib/table.ts';
import { waitForVoters } from '../lib/takeover.ts';
import { anyOf, difference, type Evidence, readEvidence } from './evidence.ts';
import { makeTables, startBurners, startPgbench } from './load.ts';
import { countDrops, droppedForGood } from './voters.ts';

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
  --takeover         use the dynamic settings of config.example.yaml: quorum mode with takeover
  --rate N           pgbench transactions per second (default: unlimited)
  --out FILE         append the result of each minute to FILE as a line of JSON
  here ttl defaults to 10 (with --takeover: to the sample's), and loop_wait and retry_timeout to a third of ttl`,
);

const minutes = options.number('minutes') ?? 5;
const seed = options.number('seed') ?? 1;
const takeover = options.flag('takeover');
/** The limit is raised so that it hides no false takeover. */
const sample = takeover ? sampleSettings({ tenure: { takeover_limit: 1000 } }) : {};
const ttl = options.number('ttl') ?? Number(sample.ttl ?? 10);
const third = Math.max(1, Math.floor(ttl / 3));
const timing = {
  ttl,
  loop_wait: options.number('loop-wait') ?? third,
  retry_timeout: options.number('retry-timeout') ?? third,
};
const out = options.text('out');
const rate = options.number('rate');
const burners = options.flag('loaded') ? 0 : (options.number('burners') ?? 2 * cpus().length);

const MINUTE_MS = 60_000;
const DEADLINE_MS = 180_000;
/** A standby that is not back in /sync this long after the last minute, still under load, is dropped for good. */
const RETURN_MS = 60_000;

interface Watched {
  readonly logs: readonly string[];
  readonly watch: string;
}

/** `etcdctl watch` on one of the cluster's keys, from now on. Returns the file of its output. */
async function watchKey(
  lab: Lab,
  cluster: Cluster,
  name: string,
  flags: readonly string[] = [],
): Promise<string> {
  const key = `/service/${cluster.scope}/${name}`;
  const endpoints = `--endpoints=${cluster.etcd.urls.join(',')}`;
  const { log } = await lab.spawn(['etcdctl', endpoints, 'watch', ...flags, key], {
    name: `${name}-key`,
    cwd: lab.path('watch'),
    env: { ETCDCTL_API: '3' },
  });
  return log;
}

const read = ({ logs, watch }: Watched): Evidence => readEvidence(logs, watch);

async function overload(lab: Lab): Promise<number> {
  const dcs = { ...sample, ...timing };
  const cluster = await Cluster.create(lab, { ...options.cluster(), dcs });
  await cluster.startDaemons();
  let primary = await cluster.healthy(DEADLINE_MS);
  await makeTables(primary);
  if (takeover) await waitForVoters(cluster, DEADLINE_MS);
  const watched = {
    logs: cluster.nodes.map(({ log }) => log),
    watch: await watchKey(lab, cluster, 'leader', ['--prev-kv']),
  };
  const syncLog = await watchKey(lab, cluster, 'sync');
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
  const dropped = takeover ? await reportVoters(cluster, syncLog, all) : [];
  if (!anyOf(all) && dropped.length === 0) return 0;
  for (const node of cluster.nodes) console.error(`--- ${node.name}\n${node.daemon?.tail(40)}`);
  console.error(saveLogs(lab, undefined, 'overload'));
  return 1;
}

/** No member fails during the run, so every takeover is false and every standby is healthy. */
async function reportVoters(
  cluster: Cluster,
  syncLog: string,
  { takeovers }: Evidence,
): Promise<readonly string[]> {
  const dropped = await droppedForGood(cluster, RETURN_MS);
  const names = cluster.nodes.map(({ name }) => name);
  const drops = countDrops(readFileSync(syncLog, 'utf8'), names);
  console.log(
    `false takeovers: ${takeovers}; removals from /sync: ${drops}; dropped for good: ${dropped.join(', ') || 'none'}`,
  );
  return dropped;
}

function totals({ demotions, fenceShots, leaderChanges, takeovers }: Evidence): string[] {
  const row = [ttl, minutes, demotions, fenceShots, leaderChanges, takeovers].map(String);
  const head = ['ttl', 'minutes', 'demotions', 'fencing events', 'leader changes', 'takeovers'];
  return table([head, row], [0, 1, 2, 3, 4, 5]);
}

if (out !== undefined) mustBeWritable('--out', out);
await runScript(overload);
