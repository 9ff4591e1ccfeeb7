/** What the rest of the daemon may use of the configuration. */
export { changedAtStartOnly, notInForce, refuseAnotherNode, refuseNewFaults } from './at-start.ts';
export { dynamicFaults, dynamicWarnings } from './check.ts';
export type { Config } from './config.ts';
export { type Effective, effectiveSettings, initialDynamicConfiguration } from './effective.ts';
export { ConfigError } from './errors.ts';
export { configOf, sampleConfig } from './generate.ts';
export { keepLastGood, lastGood } from './last-good.ts';
export { type Loaded, loadConfig } from './load.ts';
export {
  apiUrl,
  peerCredentials,
  postgresOptions,
  restAccess,
  restHeaders,
  restOptions,
  type StoreOptions,
  secretsOf,
  watchdogOptions,
} from './parts.ts';
export { plainly } from './plain.ts';
export { printConfig } from './printing.ts';
export { expiring, type PeerTls, type RestTls, readTls, type TlsInForce } from './tls.ts';
export { keepUsable, parametersOf, parameterWarnings } from './unusable-parameters.ts';
