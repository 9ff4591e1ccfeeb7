/** Keeps `tenure/expected` current, outside the HA loop. Every daemon does, because the leader may run Patroni. */
import { readFile } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import { type Clock, untilTick } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import type { Log } from '../base/log/log.ts';
import { WarnOnce } from '../base/warn-once.ts';
import { exceedsReplicas, nextExpected } from '../monitor/expected-members.ts';
import type { Snapshot } from '../status/status.ts';
import type { ClusterStore } from '../store/cluster.ts';

/** A check reads only memory, unless the list has to change or a member is absent. */
const INTERVAL_MS = 2000;
const RETRY_MS = 10_000;

interface Options {
  readonly clock: Clock;
  readonly log: Log;
  readonly store: Pick<ClusterStore, 'writeList'>;
  readonly snapshot: () => Pick<Snapshot, 'name' | 'cluster'>;
  readonly replicasFile: () => string | undefined;
}

/** Runs until the signal. Never rejects. */
export async function recordExpectedMembers(options: Options, signal: AbortSignal): Promise<void> {
  const { clock, log } = options;
  const warnings = new WarnOnce((text) => log('warning', text));
  while (!signal.aborted) {
    const pauseMs = await update(options, warnings).then(
      () => untilTick(clock, INTERVAL_MS),
      (error: unknown) => {
        // The HA loop reports the failures of etcd.
        log('debug', `cannot record the expected members: ${messageOf(error)}`);
        return RETRY_MS;
      },
    );
    await clock.wait(pauseMs, signal);
  }
}

async function update(
  { store, snapshot, replicasFile }: Options,
  warnings: WarnOnce,
): Promise<void> {
  const { name: own, cluster } = snapshot();
  // A cluster that was removed, or whose bootstrap failed, must leave no list behind.
  if (!cluster?.leader || cluster.initialize.kind === 'absent') return;
  const { modRevision = 0, ...stored } = cluster.expected ?? {};
  const anyAbsent = cluster.expected?.members.some(
    ({ name }) => !cluster.members.some((member) => member.name === name),
  );
  const path = anyAbsent ? replicasFile() : undefined;
  const replicas = path === undefined ? null : await readReplicas(path, warnings);
  const next = nextExpected(
    cluster,
    (name) => replicas !== null && exceedsReplicas(own, replicas, name),
  );
  if (!isDeepStrictEqual(next, stored)) await store.writeList('expected', next, modRevision);
}

async function readReplicas(path: string, warnings: WarnOnce): Promise<number | null> {
  try {
    const text = (await readFile(path, 'utf8')).trim();
    if (!/^[1-9]\d*$/.test(text)) throw new Error(`${path} does not hold a positive number`);
    return Number(text);
  } catch (error) {
    warnings.warn(`tenure.replicas_file is ignored: ${messageOf(error)}`);
    return null;
  }
}
