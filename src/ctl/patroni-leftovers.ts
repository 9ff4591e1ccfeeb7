/**
 * On a machine, what is left of Patroni's set-up names the former store, or overrides the machine's file. That store
 * accepts every change, and no member reads it. Pure.
 */
import type { Environment } from '../config/input/file-variables.ts';

const CTL_FILE = 'PATRONICTL_CONFIG_FILE';
const OF_PATRONI =
  /^(DCS_URL$|PATRONI_(CONFIGURATION|SCOPE|NAME|ETCD|CONSUL|ZOOKEEPER|CTL_|RESTAPI_|POSTGRESQL_))/;
/** Variables that select a cluster. */
const OTHER_CLUSTER = /^(DCS_URL$|(TENURE|PATRONI)_(CONFIGURATION$|ETCD))/;

/** @param adopted the member had another daemon. Elsewhere, the operator has set these variables for tenurectl. */
export function leftoverVariables(environment: Environment, adopted: boolean): string[] {
  const isLeft = ([name, value = '']: [string, string | undefined]): boolean => {
    // A token and a `tenure+` URL mean nothing to Patroni.
    if (value === '' || name === 'PATRONI_CTL_TOKEN' || value.startsWith('tenure+')) return false;
    return name === CTL_FILE || (adopted && OF_PATRONI.test(name));
  };
  return Object.entries(environment)
    .filter(isLeft)
    .map(([name]) => name);
}

export function namesAnotherCluster(environment: Environment, ignored: readonly string[]): boolean {
  return Object.entries(environment).some(
    ([name, value]) => value && OTHER_CLUSTER.test(name) && !ignored.includes(name),
  );
}

export function leftoverNote(ignored: readonly string[]): string {
  return `Note: on this machine, tenurectl ignores Patroni's ${ignored.join(', ')}; use -c or -d for another cluster.`;
}
