/**
 * Watches the cluster's keys, only to wake the HA loop early (rule F1). It keeps one raw stream open on the preferred
 * endpoint. When the stream ends, it reports a gap and opens another. The library's own watcher is not used, because it
 * stops silently after a compaction and hangs after a token expires.
 */
import { once } from 'node:events';
import type { Etcd3, IWatchResponse } from 'etcd3';
import { type Clock, within } from '../../base/clock.ts';
import type { Change } from '../keyvalue.ts';
import { doubling } from '../retry.ts';
import type { Endpoint } from './endpoint.ts';
import type { Endpoints } from './endpoints.ts';
import { failureOf, StreamEnded } from './failures.ts';

const CREATION_MS = 1000;
const BACKOFF = doubling(100, 2000);

export type Stream = Awaited<ReturnType<Etcd3['watchClient']['watch']>>;

export class EtcdWatch {
  readonly #endpoints: Endpoints;
  readonly #clock: Clock;
  readonly #range: { readonly key: Buffer; readonly range_end: Buffer };
  readonly #onChange: (changes: readonly Change[]) => void;
  readonly #onGap: (why: string) => void;
  #stopped = false;
  /** Ends the present stream, or the wait for the next one. */
  #abort = new AbortController();

  constructor(
    endpoints: Endpoints,
    clock: Clock,
    range: { readonly key: Buffer; readonly range_end: Buffer },
    onChange: (changes: readonly Change[]) => void,
    onGap: (why: string) => void,
  ) {
    this.#endpoints = endpoints;
    this.#clock = clock;
    this.#range = range;
    this.#onChange = onChange;
    this.#onGap = onGap;
    void this.#run();
  }

  stop(): void {
    this.#stopped = true;
    this.#abort.abort('stopped');
  }

  /** Never rejects: every failure ends in a back-off. */
  async #run(): Promise<void> {
    // A stream on a member that has lost power stays open and reports nothing.
    const forget = this.#endpoints.onMove(() => this.#abort.abort('moved to another etcd member'));
    let delay = BACKOFF.next();
    while (!this.#stopped) {
      this.#abort = new AbortController();
      const { signal } = this.#abort;
      const outcome = await this.#runStream(signal);
      if (this.#stopped) break;
      if (outcome.created) {
        this.#onGap(outcome.why);
        delay = BACKOFF.next();
      }
      await this.#clock.wait(delay.duration, signal);
      delay = delay.next();
    }
    forget();
  }

  /** Runs one stream from its creation to its end. Never rejects. */
  async #runStream(
    leave: AbortSignal,
  ): Promise<{ readonly created: boolean; readonly why: string }> {
    const refusal = this.#endpoints.refusal('watch');
    if (refusal !== null) return { created: false, why: refusal.message };
    const endpoint = this.#endpoints.preferred;
    if (endpoint === undefined) return { created: false, why: 'no etcd member is known' };
    const used: { client: Etcd3 | null; abandoned: boolean } = { client: null, abandoned: false };
    const open = async (): Promise<Stream> => {
      used.client = await endpoint.client(CREATION_MS);
      const stream = await used.client.watchClient.watch();
      if (used.abandoned) discard(stream);
      return stream;
    };
    try {
      const opening = within(this.#clock, CREATION_MS, 'watch', open());
      const stream = await Promise.race([opening, once(leave, 'abort').then(() => null)]);
      if (stream === null) {
        opening.then(discard, () => undefined);
        used.abandoned = true;
        return { created: false, why: String(leave.reason) };
      }
      const end = await this.#follow(stream, endpoint, leave);
      if (end.broken) endpoint.suspectNow(used.client, end.why);
      return end;
    } catch (error) {
      used.abandoned = true;
      const why = failureOf(error).message;
      endpoint.suspectNow(used.client, why);
      return { created: false, why };
    }
  }

  #follow(
    stream: Stream,
    endpoint: Endpoint,
    leave: AbortSignal,
  ): Promise<{ readonly created: boolean; readonly broken: boolean; readonly why: string }> {
    return new Promise((resolve) => {
      let created = false;
      const finish = (why: string, broken: boolean): void => {
        cancelTimer();
        forgetEndpoint();
        leave.removeEventListener('abort', left);
        stream.cancel();
        resolve({ created, broken, why: `watch: ${why}` });
      };
      const left = (): void => finish(String(leave.reason), false);
      const limitMs = Math.ceil(CREATION_MS + 2 * endpoint.reads.limit(0));
      const cancelTimer = this.#clock.after(limitMs, () => {
        if (!created) finish(`not created in ${limitMs} ms`, true);
      });
      const forgetEndpoint = endpoint.onSuspect((why) => finish(why, false));
      leave.addEventListener('abort', left, { once: true });
      // A canceled stream reports an error: the listener has to be there before anything else.
      stream.on('error', (error) => finish(failureOf(error).message, true));
      stream.on('end', () => finish(new StreamEnded('the stream ended').message, true));
      stream.on('data', (answer) => {
        if (answer.canceled) {
          finish(
            answer.cancel_reason || `canceled, compacted at ${answer.compact_revision}`,
            false,
          );
        } else if (answer.created) {
          created = true;
          this.#onGap('watch: started');
        } else {
          this.#report(answer);
        }
      });
      if (leave.aborted) left();
      else stream.write({ create_request: this.#range });
    });
  }

  #report(answer: IWatchResponse): void {
    const changes = changesOf(answer);
    if (changes.length > 0) this.#onChange(changes);
  }
}

export function changesOf(answer: IWatchResponse): Change[] {
  return answer.events.map(({ kv, type }): Change => {
    const deleted = String(type).toUpperCase() === 'DELETE';
    const modRevision = Number(kv.mod_revision);
    return { key: kv.key.toString(), value: deleted ? null : kv.value.toString(), modRevision };
  });
}

/** A cancelled stream reports an error. */
function discard(stream: Stream): void {
  stream.on('error', () => undefined);
  stream.cancel();
}
