/**
 * Libraries open connections of their own from a pool's `options`, or mistake the pool for a
 * configuration. Without a host, pg would connect to PGHOST or localhost, which may be any server.
 */
import type { PoolOptions } from 'pg';
import type { ServerInfo } from './types.ts';

/** pg takes this for a socket directory, so connecting fails with an error that quotes it. */
const NO_PRIMARY = '/tenure-client knows no primary at present';

/** Makes `host` and `port` follow the primary, and hides the password even from `showHidden`. */
export function exposeOptions(options: PoolOptions, primary: () => ServerInfo | undefined): void {
  let { password } = options;
  Object.defineProperties(options, {
    host: { enumerable: true, get: () => primary()?.host ?? NO_PRIMARY },
    port: { enumerable: true, get: () => primary()?.port },
    password: {
      enumerable: false,
      get: () => password,
      set: (value: PoolOptions['password']) => {
        password = value;
      },
    },
  });
}

/** pg calls a configuration's `stream` for each new connection, before it opens a socket. */
export function refuseUseAsConfig(pool: object): void {
  Object.assign(pool, {
    stream(): never {
      throw new TypeError(
        'the pool of tenure-client was passed to pg as a configuration; a library does this if it loads another copy of pg, so install one version only (see `npm ls pg`)',
      );
    },
  });
}
