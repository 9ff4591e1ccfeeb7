/**
 * The password of the REST API for members whose files have none. It lies in etcd, where the members and tenurectl read
 * it. That grants nothing new, because whoever can write to etcd can change the configuration there.
 */
import { randomBytes } from 'node:crypto';
import { SingleFlight } from '../base/single-flight.ts';
import type { LoginKey } from '../store/login-key.ts';
import type { Credentials } from './credentials.ts';

export function followStoredLogin(key: LoginKey, credentials: Credentials): void {
  // An emptied etcd gets the former password back, so that the members go on accepting each other.
  let password = randomBytes(32).toString('base64url');
  // The next read of the cluster repeats a write that has failed.
  const creation = new SingleFlight(
    async () => void (await key.replace(password, 0).catch(() => false)),
  );
  key.onValue = (value) => {
    password = value || password;
    if (value) credentials.useStoredPassword(value);
    else if (credentials.needsStoredPassword) void creation.run();
  };
}
