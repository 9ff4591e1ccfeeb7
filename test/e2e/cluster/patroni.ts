/** Debian's Patroni, beside which Tenure has to live while a cluster changes over. scripts/env/test.sh installs it. */
import { accessSync } from 'node:fs';
import type { Node } from '../../support/lab/index.ts';
import { run } from '../../support/lab/run.ts';

export const PATRONI = '/usr/bin/patroni';
const PATRONICTL = '/usr/bin/patronictl';
/** Its package is content with the client of any store. */
const ETCD_CLIENT = '/usr/lib/python3/dist-packages/etcd';

export function patroniIsInstalled(): boolean {
  try {
    for (const path of [PATRONI, PATRONICTL, ETCD_CLIENT]) accessSync(path);
    return true;
  } catch {
    return false;
  }
}

/** What Patroni's own command line says of the cluster, with the configuration file of `node`. */
export function patronictl(node: Node, ...args: readonly string[]): Promise<string> {
  return run([PATRONICTL, '-c', node.configFile, ...args], { deadlineMs: 120_000 });
}
