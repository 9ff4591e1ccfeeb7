/** A member's scans, and its answers to the scans of others. The code that does the work is loaded on first use. */
import { once } from 'node:events';
import { join } from 'node:path';
import type { DamagedPlace, Place } from '../core/model/damage.ts';
import type { Known } from '../core/model/known.ts';
import type { MemberApi } from '../peers/member-api.ts';
import type { MemberAddress } from '../peers/member-status.ts';
import type { Parts } from '../postgres/parts.ts';
import type { ScanHistory } from '../protocol/damage.ts';
import type {
  CallAnswer,
  CallRequest,
  ScanCall,
  ScanResult,
  ScanService,
} from '../protocol/scan.ts';
import type { LocalCopy } from './copy.ts';
import type { Copies, ScanOptions } from './scan.ts';
import { ScanSchedule } from './schedule.ts';

export interface ScannerOptions {
  readonly parts: Parts;
  /** All members. This one may be among them. */
  readonly members: () => readonly MemberAddress[];
  readonly api: () => MemberApi;
  /** Whether the weekly scan may run now. */
  readonly mayScan?: () => boolean;
  /** Called as soon as a scan, here or on another member, has confirmed damage here. {@link Scanner.check} does not call it. */
  readonly onDamage?: (places: readonly DamagedPlace[]) => void;
}

/** Callers with the same options share a scan that has not begun. */
interface Request {
  readonly options: ScanOptions;
  readonly callers: Set<(result: ScanResult) => void>;
}

const CANCELLED: ScanResult = {
  outcome: 'failed',
  why: 'the scan was cancelled',
  damaged: [],
  damagedCount: 0,
  undecided: { pages: 0, ranges: [] },
  comparedWith: [],
  notCompared: [],
  damagedMembers: [],
  bytes: 0,
  durationMs: 0,
};

export class Scanner implements ScanService {
  readonly #options: ScannerOptions;
  readonly #closed = new AbortController();
  readonly #schedule: ScanSchedule;
  #own: LocalCopy | undefined;
  #waiting: Request[] = [];
  #running: { readonly request: Request; readonly stop: AbortController } | null = null;

  constructor(options: ScannerOptions) {
    const { parts, members, mayScan = () => true } = options;
    this.#options = options;
    this.#schedule = new ScanSchedule({
      clock: parts.clock,
      log: parts.log,
      path: join(parts.places.stateDir, 'scan.json'),
      rank: () => members().filter(({ name }) => name < parts.options.name).length,
      mayScan,
      scan: (signal) => this.scan({ pace: 'limited' }, signal),
    });
  }

  get history(): ScanHistory {
    return this.#schedule.history;
  }

  /** Runs the weekly scans until `signal` aborts, and then closes the scanner. Never rejects. */
  run(signal: AbortSignal): Promise<void> {
    signal.addEventListener('abort', () => this.close(), { once: true });
    return this.#schedule.run(signal);
  }

  /**
   * Says which of these places are damaged now. While PostgreSQL is stopped, it can find only invalid pages, and is
   * unknown if there are none. Never rejects.
   */
  async check(
    places: readonly Place[],
    signal: AbortSignal,
  ): Promise<Known<readonly DamagedPlace[]>> {
    const { checkPlaces } = await import('./check.ts');
    return checkPlaces(
      await this.#copies(),
      places,
      AbortSignal.any([signal, this.#closed.signal]),
    );
  }

  /**
   * Returns the result of a scan that begins after the call. A scan at full pace interrupts a limited one, which then
   * begins again, or takes the other's result if that covers it. Never rejects.
   */
  scan(options: ScanOptions, signal: AbortSignal): Promise<ScanResult> {
    if (signal.aborted || this.#closed.signal.aborted) return Promise.resolve(CANCELLED);
    const { promise, resolve } = Promise.withResolvers<ScanResult>();
    const leave = (): void => {
      for (const { callers } of this.#waiting) callers.delete(resolve);
      this.#running?.request.callers.delete(resolve);
      if (this.#running?.request.callers.size === 0) this.#running.stop.abort();
      resolve(CANCELLED);
    };
    signal.addEventListener('abort', leave, { once: true });
    this.#enqueue(options, [resolve]);
    if (this.#running === null) void this.#work();
    else if (options.pace === 'full' && this.#running.request.options.pace === 'limited')
      this.#running.stop.abort();
    return promise.finally(() => signal.removeEventListener('abort', leave));
  }

  /** Answers another member's scan. @throws Error the server or the disk does not answer */
  async answer<Call extends ScanCall>(
    call: Call,
    request: CallRequest<Call>,
    signal: AbortSignal,
  ): Promise<CallAnswer<Call>> {
    const { own } = await this.#copies();
    const answers: { [One in ScanCall]: (request: CallRequest<One>) => Promise<CallAnswer<One>> } =
      {
        digests: async (wanted) => {
          this.#schedule.servesAnother();
          const { digests, lengths, flushed } = await own.digests(wanted);
          const bytes = Buffer.from(digests.buffer, digests.byteOffset, digests.byteLength);
          return { digests: bytes.toString('base64'), lengths, flushed };
        },
        pages: async ({ pages }) => ({ views: await own.views(pages) }),
        outcomes: async ({ file }) => ({ bytes: (await own.outcomes(file)).toString('base64') }),
        flush: ({ through }) => own.flush(through),
        // The other member's word is only a hint, because this one may have dropped the table meanwhile.
        suspects: async ({ places }) => {
          const damaged = await this.check(places, signal);
          if (!damaged.known) throw new Error(damaged.why);
          if (damaged.value.length > 0) this.#options.onDamage?.(damaged.value);
          return { damaged: damaged.value };
        },
      };
    return await answers[call](request);
  }

  close(): void {
    this.#closed.abort();
    this.#own?.close();
  }

  #enqueue(options: ScanOptions, callers: Iterable<(result: ScanResult) => void>): void {
    const same = this.#waiting.find((one) => one.options.pace === options.pace);
    if (same === undefined) this.#waiting.push({ options, callers: new Set(callers) });
    else for (const caller of callers) same.callers.add(caller);
  }

  /** Takes the next request out of the queue, together with the callers of all others, which it covers. */
  #next(): Request | undefined {
    const wanted = this.#waiting.filter(({ callers }) => callers.size > 0);
    const { options } = wanted.find(({ options }) => options.pace === 'full') ?? wanted[0] ?? {};
    if (options === undefined) return undefined;
    this.#waiting = [];
    return { options, callers: new Set(wanted.flatMap(({ callers }) => [...callers])) };
  }

  async #work(): Promise<void> {
    for (let request = this.#next(); request !== undefined; request = this.#next()) {
      const stop = new AbortController();
      this.#running = { request, stop };
      const { runScan } = await import('./scan.ts');
      const signal = AbortSignal.any([stop.signal, this.#closed.signal]);
      const scanning = runScan(await this.#copies(), request.options, signal, this.#options);
      // A read that is under way must not keep the next scan waiting.
      const result = await Promise.race([
        scanning,
        once(stop.signal, 'abort').then(() => CANCELLED),
      ]);
      if (stop.signal.aborted) this.#enqueue(request.options, request.callers);
      else {
        if (!signal.aborted) this.#report(result);
        for (const caller of request.callers) caller(result);
      }
    }
    this.#running = null;
  }

  #report(result: ScanResult): void {
    const { outcome, why, damagedCount, durationMs } = result;
    const texts = {
      passed: 'passed',
      damaged: `found damage in ${damagedCount} places`,
      failed: `failed: ${why}`,
    };
    const text = `after ${Math.ceil(durationMs / 1000)} s, the scan of the data ${texts[outcome]}`;
    this.#options.parts.log(outcome === 'passed' ? 'info' : 'warning', text);
    void this.#schedule.note(result);
  }

  async #copies(): Promise<Copies> {
    const { parts, members, api } = this.#options;
    const { clock, options } = parts;
    const [{ LocalCopy }, { localServer }, { PeerCopy }] = await Promise.all([
      import('./copy.ts'),
      import('./local-server.ts'),
      import('./peer-copy.ts'),
    ]);
    this.#own ??= new LocalCopy(options.name, localServer(parts), clock);
    const others = members().filter(({ name }) => name !== options.name);
    return { clock, own: this.#own, peers: others.map((one) => new PeerCopy(one, api(), clock)) };
  }
}
