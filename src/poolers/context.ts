/** What the pooler code needs from the daemon. The functions follow reloads. */

import type { Clock } from '../base/clock.ts';
import type { Log } from '../base/log/log.ts';
import type { PeerTls } from '../base/net/http.ts';
import type { PoolerUrl } from '../config/schema/poolers.ts';
import type { Logins } from '../postgres/diagnostics/reader.ts';
import type { Credentials } from '../postgres/options.ts';
import type { Row } from '../postgres/sql/session.ts';
import type { StatusSource } from '../status/status.ts';

export interface PoolerSettings {
  readonly urls: readonly PoolerUrl[];
  readonly drainTimeoutMs: number;
  readonly pauseTimeoutMs: number;
  readonly routeDelayMs: number;
  readonly superuser: Credentials;
  /** The database that the daemon connects to. */
  readonly database: string;
}

export interface Context {
  readonly clock: Clock;
  readonly log: Log;
  readonly settings: () => PoolerSettings;
  readonly status: StatusSource;
  readonly peerTls: () => PeerTls;
  /** Whether the proxy at this address runs Tenure's own rules. */
  readonly proxyHolds?: (address: string) => boolean;
  /** `pid`, `usename` and `datname` of the local server's client sessions. */
  readonly backends: () => Promise<readonly Row[]>;
  /** The mode for a full disk, and whether a new server connection has it already. */
  readonly readOnly: () => { readonly isOn: boolean; readonly isApplied: boolean };
  readonly logins: () => Promise<Logins>;
}
