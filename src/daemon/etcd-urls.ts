/** Brings a reloaded `etcd3.hosts` into use. */
import { isDeepStrictEqual } from 'node:util';
import type { Clock } from '../base/clock.ts';
import type { Log } from '../base/log/log.ts';

const RETRY_MS = 5000;

interface Options {
  readonly clock: Clock;
  readonly log: Log;
  /** Resolves with false if none of the URLs answers as a member of the etcd cluster in use. Never rejects. */
  readonly use: (urls: readonly string[]) => Promise<boolean>;
}

/** Keeps trying, because a reload may come before etcd's first answer or while a new member is starting. */
export class EtcdUrls {
  readonly #options: Options;
  #inUse: readonly string[];
  #wanted: readonly string[];
  #trying = false;

  constructor(inUse: readonly string[], options: Options) {
    this.#options = options;
    this.#inUse = inUse;
    this.#wanted = inUse;
  }

  want(urls: readonly string[]): void {
    this.#wanted = urls;
    if (!this.#trying) void this.#keepTrying();
  }

  async #keepTrying(): Promise<void> {
    const { clock, log, use } = this.#options;
    this.#trying = true;
    let warnedOf: readonly string[] | null = null;
    while (!isDeepStrictEqual(this.#wanted, this.#inUse)) {
      const urls = this.#wanted;
      if (await use(urls)) {
        this.#inUse = urls;
        log('info', `the etcd endpoints are now ${urls.join(', ')}`);
        continue;
      }
      if (warnedOf !== urls)
        log(
          'warning',
          'etcd3.hosts does not apply yet: none of them answers as a member of the etcd cluster in use; to move to another etcd cluster, restart the daemon',
        );
      warnedOf = urls;
      await clock.wait(RETRY_MS);
    }
    this.#trying = false;
  }
}
