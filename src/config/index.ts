/** The configuration's interface to the rest of the daemon. */

export {
  apiUrl,
  peerCredentials,
  postgresOptions,
  restAccess,
  restHeaders,
  restOptions,
  secretsOf,
  watchdogOptions,
} from './component-options.ts';
export type { Config } from './config.ts';
export { dynamicFaults, dynamicWarnings } from './dynamic-validation.ts';
export { type Effective, effectiveSettings, initialDynamicConfiguration } from './effective.ts';
export { ConfigError } from './errors.ts';
export { configOf, sampleConfig } from './generate.ts';
export { keepLastGood, lastGood } from './last-good.ts';
export { type Loaded, loadConfig } from './load.ts';
export { printConfig } from './print-config.ts';
export { changedAtStartOnly, notInForce, refuseAnotherNode, refuseNewFaults } from './reload.ts';
export { samplePasswordKeys, securityWarnings } from './security.ts';
export { expiring, readTls, type TlsInForce } from './tls.ts';
export { plainly } from './unit-conversion.ts';
export { keepUsable, parametersOf, parameterWarnings } from './unusable-parameters.ts';
