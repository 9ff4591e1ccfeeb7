/** Follows which of etcd's voters answer, on connections that no lease depends on. */
import type { Clock } from '../../base/clock.ts';
import type { ObservedVoter } from '../../protocol/etcd-voters.ts';
import { EtcdAdmin, type EtcdProgress, type EtcdVoterUrls } from './admin.ts';
import type { EtcdOptions } from './endpoints.ts';
import { resolveEtcd } from './srv.ts';
import { hostsOf, survey } from './voters.ts';

const INTERVAL_MS = 20_000;
/** While tenure-machine watches the voters. */
const STEADY_MS = 900_000;
/** Longer than an election in etcd. */
const CONFIRM_MS = 2000;
/** A voter that only restarts must be seen to return before it becomes a finding. */
const QUICK_SURVEYS = 6;
/** A member may have listed the voters just before it applied a committed change. */
const LIST_VALID_MS = 300_000;

export class VoterWatch {
  readonly #options: () => EtcdOptions;
  readonly #clock: Clock;
  #answering = '';
  #steady: string | undefined;
  #failures = 0;
  #wake = new AbortController();
  #connected: { readonly options: EtcdOptions; readonly admin: EtcdAdmin } | undefined;
  #voters: readonly ObservedVoter[] | undefined;
  #listed:
    | { readonly position: string; readonly at: number; readonly voters: EtcdVoterUrls[] }
    | undefined;

  constructor(options: () => EtcdOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
  }

  /**
   * Undefined: they could not be listed.
   * @param answering the members that answer. A change starts a survey, since a voter may share the machine.
   */
  voters(answering: readonly string[]): readonly ObservedVoter[] | undefined {
    if (answering.join() !== this.#answering) this.#wake.abort();
    this.#answering = answering.join();
    return this.#voters;
  }

  /** @param steady names etcd's members while tenure-machine sees all of them serve. A change starts a survey. */
  follow(steady: string | undefined): void {
    if (steady === this.#steady) return;
    // The news is some seconds old, so a survey that fails now already confirms it.
    if (steady === undefined) this.#failures ||= 1;
    this.#steady = steady;
    this.#wake.abort();
  }

  /** Runs until the signal. Never rejects. */
  async run(signal: AbortSignal, onChange?: () => void): Promise<void> {
    let evenCounts = 0;
    signal.addEventListener('abort', () => this.#wake.abort());
    // The daemon's first HA cycles go first.
    await this.#clock.wait(CONFIRM_MS, signal);
    while (!signal.aborted) {
      this.#wake = new AbortController();
      const found = await this.#read().catch(() => undefined);
      const sound = found?.every(({ healthy }) => healthy) === true;
      this.#failures = sound ? 0 : this.#failures + 1;
      if (this.#failures !== 1 && JSON.stringify(found) !== JSON.stringify(this.#voters)) {
        this.#voters = found;
        onChange?.();
      }
      // Voters are added one at a time, so an even number is most likely a join in progress.
      evenCounts = found !== undefined && found.length % 2 === 0 ? evenCounts + 1 : 0;
      const soon = [this.#failures, evenCounts].some(
        (count) => count > 0 && count <= QUICK_SURVEYS,
      );
      const pauseMs = sound && this.#steady !== undefined ? STEADY_MS : INTERVAL_MS;
      await this.#clock.wait(CONFIRM_MS, signal);
      if (!soon) await this.#clock.wait(pauseMs - CONFIRM_MS, this.#wake.signal);
    }
    this.#connected?.admin.close();
  }

  /** A change of the membership is an entry in the Raft log, so the list holds while the log's index stays. */
  async #list(
    admin: EtcdAdmin,
    { url, clusterId, index }: EtcdProgress & { readonly url: string },
  ): Promise<EtcdVoterUrls[]> {
    const [position, at] = [`${clusterId} ${index}`, this.#clock.now()];
    if (this.#listed?.position !== position || at - this.#listed.at >= LIST_VALID_MS)
      this.#listed = { position, at, voters: await admin.voters(url) };
    return this.#listed.voters;
  }

  async #read(): Promise<ObservedVoter[]> {
    const options = this.#options();
    if (this.#connected?.options !== options) {
      this.#connected?.admin.close();
      this.#connected = { options, admin: new EtcdAdmin(options, this.#clock) };
    }
    const urls = options.srv ? await resolveEtcd(options.srv, options.tls ?? {}) : options.urls;
    const { admin } = this.#connected;
    const { voters, answers } = await survey(admin, urls, (answer) => this.#list(admin, answer));
    return voters.map(({ id, name, peerUrls, clientUrls }) => {
      const answer = answers.find((one) => one.id === id);
      // Behind a load balancer, a voter's own address may be closed to this machine.
      const configured =
        urls.length >= voters.length || clientUrls.some((url) => urls.includes(url));
      const [host = URL.parse(peerUrls[0] ?? '')?.hostname ?? ''] = hostsOf(
        [peerUrls, clientUrls],
        answer?.url,
      );
      const healthy = answer !== undefined && answer.leaderId !== null;
      return { id, name, host, healthy: answer !== undefined || configured ? healthy : null };
    });
  }
}
