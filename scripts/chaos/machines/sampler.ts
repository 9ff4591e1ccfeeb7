/** Measures the services' processes and etcd throughout a run. */
import { asRoot } from '../../../test/e2e/containers/cluster-checks.ts';
import type { Machine } from '../../../test/e2e/containers/machines.ts';
import { etcdctl } from '../../../test/e2e/containers/tutorial.ts';
import { type Sample, trends } from './growth.ts';
import type { Scene } from './scene.ts';

const EVERY_MS = 20_000;
/** A new cluster gains keys and memory as each feature is first used. */
const SHORTEST_MS = 600_000;
/** A process is left out for its first minute, and so is etcd's launcher. HAProxy's main process only supervises its worker. */
const PROCESSES = asRoot(`for unit in tenure@main tenure-{machine,etcd,haproxy,pgbouncer}; do
  pid=$(systemctl show -P MainPID $unit)
  [ $unit != tenure-haproxy ] || pid=$(pgrep -nx -P $pid haproxy) || continue
  ((pid > 0)) && (($(ps -o etimes= $pid) > 60)) || continue
  [ $(ps -o comm= $pid) != tenure-etcd ] || continue
  echo $unit $(cut -d ' ' -f 22 /proc/$pid/stat) $(awk '/^RssAnon/ { print int($2 / 1024) }' /proc/$pid/status) $(ls /proc/$pid/fd | wc -l)
done`);

async function sampleProcesses(machine: Machine): Promise<Sample[]> {
  const { output } = await machine.type(PROCESSES);
  return [...output.matchAll(/^(\S+) (\d+) (\d+) (\d+)$/gm)].flatMap(
    ([, service = '', start, memory, files]) => {
      const process = `${service} on ${machine.name} (start time ${start})`;
      return [
        { service, process, unit: 'MB of memory', value: Number(memory) },
        { service, process, unit: 'file descriptors', value: Number(files) },
      ];
    },
  );
}

async function sampleEtcd(machine: Machine): Promise<Sample[]> {
  const etcd = `${etcdctl(machine)} -w json`;
  const { output } = await machine.type(
    `${etcd} endpoint status && ${etcd} get --prefix --keys-only --limit 1 ''`,
  );
  const [, bytes, keys] = /"dbSizeInUse":(\d+).*"count":(\d+)/s.exec(output) ?? [];
  if (keys === undefined) return [];
  const name = { service: "etcd's data", process: "etcd's data" };
  return [
    { ...name, unit: 'kB in use', value: Number(bytes) >> 10 },
    { ...name, unit: 'keys', value: Number(keys) },
  ];
}

/** @returns a function that ends the measurement and reports on it */
export function watchGrowth(scene: Scene): () => void {
  const samples: Sample[] = [];
  const start = performance.now();
  const timer = setInterval(async () => {
    const taken = await Promise.all([
      ...scene.members.map(sampleProcesses),
      sampleEtcd(scene.member('primary')),
    ]);
    // A daemon keeps about twenty attempts to connect open for each silent machine, however long the silence lasts.
    const isDisturbed = scene.away.size > 0 || scene.fault !== undefined;
    samples.push(...taken.flat().filter(({ unit }) => !isDisturbed || unit !== 'file descriptors'));
    scene.report.saveSamples(taken.flat());
  }, EVERY_MS);
  return () => {
    clearInterval(timer);
    if (performance.now() - start < SHORTEST_MS)
      return scene.report.say('the run is too short to show growth');
    const services = trends(samples, 'service');
    scene.report.say(services.map(({ text }) => text).join('\n  '));
    const growing = [...services, ...trends(samples, 'process')].filter(({ grows }) => grows);
    for (const text of new Set(growing.map((one) => one.text)))
      scene.report.violation(`growth of ${text}`);
  };
}
