/** Another member's copy, reached through its REST API. */
import type { Clock } from '../base/clock.ts';
import { pollUntil } from '../base/wait.ts';
import type { DamagedPlace } from '../core/model/damage.ts';
import { postAndWait } from '../peers/long-request.ts';
import type { MemberApi } from '../peers/member-api.ts';
import { fieldsOf, lacksRoute, type MemberAddress, refusalOf } from '../peers/member-status.ts';
import {
  type CallAnswer,
  type CallRequest,
  type CopyState,
  type Page,
  type PageView,
  SCAN_CALLS,
  type ScanCall,
} from '../protocol/scan.ts';
import type { Copy, CopyDigests } from './copy.ts';

/** For a member to say where it is. It bounds the delay by a member that is down. */
const STATE_MS = 3000;
/** Work on its disk, which may be a checkpoint, is awaited as long as its daemon answers at this interval. */
const UNRESPONSIVE_MS = 15_000;
/** The member's rate limit also counts the operator's requests, so the scan leaves half of it to them. */
const INTERVAL_MS = 100;
const BURST = 30;
const TOO_MANY_REQUESTS = 429;

export class PeerCopy implements Copy {
  readonly name: string;
  readonly #member: MemberAddress;
  readonly #api: MemberApi;
  readonly #clock: Clock;
  #nextAt = Number.NEGATIVE_INFINITY;

  constructor(member: MemberAddress, api: MemberApi, clock: Clock) {
    this.name = member.name;
    this.#member = member;
    this.#api = api;
    this.#clock = clock;
  }

  async digests(request: CallRequest<'digests'>): Promise<CopyDigests> {
    const answer = await this.#call('digests', request);
    const bytes = new Uint8Array(Buffer.from(answer.digests, 'base64'));
    const blocks = request.ranges.reduce((sum, { count }) => sum + count, 0);
    if (bytes.length !== 4 * blocks) throw new Error('its answer has the wrong number of digests');
    return { ...answer, digests: new Uint32Array(bytes.buffer) };
  }

  async views(pages: readonly Page[]): Promise<readonly PageView[]> {
    const { views } = await this.#call('pages', { pages });
    if (views.length !== pages.length) throw new Error('its answer has the wrong number of pages');
    return views;
  }

  async outcomes(file: string): Promise<Buffer> {
    return Buffer.from((await this.#call('outcomes', { file })).bytes, 'base64');
  }

  flush(through: number): Promise<CopyState> {
    return this.#call('flush', { through }, through === 0);
  }

  /** Makes the member check these pages itself. Returns the damage that it has confirmed. */
  async suspect(pages: readonly Page[]): Promise<readonly DamagedPlace[]> {
    const places = pages.map(({ file, block }) => ({ file, block }));
    return (await this.#call('suspects', { places })).damaged;
  }

  async #call<Call extends ScanCall>(
    call: Call,
    request: CallRequest<Call>,
    isQuick = false,
  ): Promise<CallAnswer<Call>> {
    const now = this.#clock.now();
    this.#nextAt = Math.max(this.#nextAt, now - BURST * INTERVAL_MS) + INTERVAL_MS;
    if (this.#nextAt > now) await this.#clock.wait(this.#nextAt - now);
    const [clock, members, path] = [this.#clock, this.#api, `api/db/scan/${call}`];
    const answer = await pollUntil(
      this.#clock,
      { limitMs: STATE_MS, everyMs: 500 },
      () =>
        isQuick
          ? members.send(this.#member, 'POST', path, STATE_MS, request)
          : postAndWait({ clock, members }, this.#member, path, UNRESPONSIVE_MS, request),
      ({ status }) => status !== TOO_MANY_REQUESTS,
    );
    if (lacksRoute(answer)) throw new Error('its daemon cannot compare pages');
    if (answer.status !== 200) throw new Error(refusalOf('it', answer));
    const parsed = SCAN_CALLS[call].answer().safeParse(fieldsOf(answer.text));
    if (!parsed.success) throw new Error('its answer is not valid');
    return parsed.data as CallAnswer<Call>;
  }
}
