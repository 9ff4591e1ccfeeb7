/** Asking the other agents over the simulated network, through the real body and the real parser. */

import { lookTime, withoutAnswers } from '../../src/api/facts.ts';
import type { Reply } from '../../src/api/operator.ts';
import { patroniBody } from '../../src/api/patroni.ts';
import { agree } from '../../src/api/write/failsafe.ts';
import { type Clock, within } from '../../src/base/clock.ts';
import type { PeerFacts } from '../../src/core/model/model.ts';
import type { LeaderReport, LinkTrial } from '../../src/core/model/takeover.ts';
import { TRIAL_BYTES, TRIAL_HANDSHAKES } from '../../src/core/takeover/links.ts';
import type { Runtime } from '../../src/ha/runtime.ts';
import type { LeaderProbe, OnReport, ProbeTarget, Reach } from '../../src/peers/leader-probe.ts';
import { HANDSHAKE_MS, TRANSFER_MS } from '../../src/peers/link-trial.ts';
import type { MemberAddress } from '../../src/peers/member-status.ts';
import { type FailsafeAnswer, type Peers, peerFacts } from '../../src/peers/peers.ts';
import type { StatusSource } from '../../src/status/status.ts';
import type { DaemonProcess } from './process.ts';
import type { Machine, World } from './world.ts';

/** What answers at a node's REST address. */
export interface Api {
  readonly process: DaemonProcess;
  readonly clock: Clock;
  readonly runtime: Pick<Runtime, 'freshen'> &
    Partial<Pick<Runtime, 'probedBy'>> & {
      readonly status: StatusSource;
      readonly failsafe: Pick<Runtime['failsafe'], 'agree'>;
    };
}

/** A Patroni at that address. */
export interface Foreign {
  readonly process: DaemonProcess;
  /** The body of `GET /patroni`. */
  answer(): string;
}

export type Answering = Api | Foreign;

/** What the real API says of an error of its own. */
const INTERNAL: Reply = { status: 500, body: 'internal error' };
/** Patroni's, where failsafe mode is off. */
const REFUSED: Reply = { status: 502, body: 'Failsafe mode is disabled.' };

export class SimPeers implements Peers {
  readonly #world: World;
  readonly #node: string;
  readonly #process: DaemonProcess;
  readonly #clock: Clock;
  readonly #api: (name: string) => Answering | null;

  constructor(
    world: World,
    node: string,
    own: { readonly process: DaemonProcess; readonly clock: Clock },
    api: (name: string) => Answering | null,
  ) {
    this.#world = world;
    this.#node = node;
    this.#process = own.process;
    this.#clock = own.clock;
    this.#api = api;
  }

  ask(members: readonly MemberAddress[], timeoutMs: number): Promise<PeerFacts[]> {
    this.#world.witness.asks(this.#node);
    return Promise.all(
      members.map(async ({ name, apiUrl }) => {
        const host = hostOf(apiUrl);
        const text = host === null ? null : await this.#get(host, timeoutMs);
        const why = host === null ? 'it publishes no api_url' : 'no answer in time';
        return text === null ? { name, answer: { known: false, why } } : peerFacts(name, text);
      }),
    );
  }

  async liveness(apiUrl: string, timeoutMs: number): Promise<boolean> {
    const host = hostOf(apiUrl);
    // Whoever runs answers, without a look at PostgreSQL.
    return host !== null && (await this.#exchange(host, timeoutMs, async () => true)) === true;
  }

  failsafe(
    members: readonly MemberAddress[],
    body: Readonly<Record<string, unknown>>,
    timeoutMs: number,
  ): Promise<FailsafeAnswer[]> {
    return Promise.all(
      members.map(async ({ name, apiUrl }) => {
        const host = hostOf(apiUrl);
        const reply =
          host === null
            ? null
            : await this.#exchange(host, timeoutMs, async (api) =>
                'answer' in api ? REFUSED : await agreement(api, body),
              );
        const accepted = reply?.status === 200;
        const why = reply === null ? 'no answer in time' : `${reply.status} ${reply.body}`;
        const lsn = reply?.headers?.lsn;
        const position = lsn === undefined ? null : Number(lsn);
        return { name, accepted, why: accepted ? '' : why, position };
      }),
    );
  }

  /** No connection is kept, so a dead daemon is noticed by the next probe. */
  probe({ host, standby = '' }: ProbeTarget, _onClosed: unknown, onReport?: OnReport): LeaderProbe {
    return {
      daemon: async (timeoutMs, onAccepted) => {
        let report: LeaderReport | undefined;
        const reach = await this.#reach(host, timeoutMs, onAccepted, (_machine, reply) => {
          const api = this.#api(host);
          if (api === null) reply('refused');
          else
            api.process.deliver(() => {
              if ('runtime' in api) report = api.runtime.probedBy?.(standby);
              reply('answered');
            });
        });
        if (reach === 'answered' && report !== undefined) onReport?.(report);
        return reach;
      },
      postgres: (timeoutMs, onAccepted) =>
        this.#reach(host, timeoutMs, onAccepted, ({ server }, reply) => {
          if (this.#world.network.sickness(this.#node, host).blocksPostgres) return;
          if (!server.alive) reply('refused');
          else if (!server.deaf) reply('answered');
        }),
      close: () => undefined,
    };
  }

  async accepts({ host }: ProbeTarget, timeoutMs: number): Promise<boolean> {
    const reach = await this.#reach(host, timeoutMs, undefined, ({ server }, reply) =>
      reply(server.alive || this.#api(host) !== null ? 'answered' : 'refused'),
    );
    return reach === 'answered';
  }

  async tryLink({ host }: ProbeTarget): Promise<LinkTrial> {
    const { network, machine, random } = this.#world;
    const other = machine(host);
    const isThere = other?.up === true && !other.frozen && network.connected(this.#node, host);
    const [out, back] = [network.sickness(this.#node, host), network.sickness(host, this.#node)];
    const passes = isThere ? (1 - (out.loss ?? 0)) * (1 - (back.loss ?? 0)) : 0;
    const chance = random(`trials ${this.#node}`);
    const handshakes = Array.from({ length: TRIAL_HANDSHAKES }, () => chance.chance(passes));
    const lostHandshakes = handshakes.filter((passed) => !passed).length;
    const api = this.#api(host);
    const arrives = isThere && api?.process.runs === true && !back.dropsLarge;
    const transfer = arrives ? { bytes: TRIAL_BYTES, ms: 20 } : { bytes: 0, ms: TRANSFER_MS };
    const trial = {
      lostHandshakes,
      postgresAccepts: isThere && other.server.alive && !out.blocksPostgres,
      transfer: api === null || 'answer' in api ? null : transfer,
    };
    await this.#clock.wait(isThere && !arrives ? TRANSFER_MS : HANDSHAKE_MS);
    return trial;
  }

  #reach(
    host: string,
    timeoutMs: number,
    onAccepted: (() => void) | undefined,
    serve: (machine: Machine, reply: (reach: Reach) => void) => void,
  ): Promise<Reach> {
    const { network } = this.#world;
    return new Promise((resolve) => {
      const cancel = this.#clock.after(timeoutMs, () => resolve('silent'));
      const end = (reach: Reach): void =>
        this.#process.deliver(() => {
          cancel();
          resolve(reach);
        });
      network.send(this.#node, host, () => {
        const machine = this.#world.machine(host);
        if (!machine?.up || machine.frozen) return;
        let served = false;
        serve(machine, (reach) => {
          served = true;
          network.send(host, this.#node, () => end(reach));
        });
        // The kernel accepts the connection for a program that does not run.
        if (!served && onAccepted)
          network.send(host, this.#node, () => this.#process.deliver(onAccepted));
      });
    });
  }

  #get(host: string, timeoutMs: number): Promise<string | null> {
    return this.#exchange(host, timeoutMs, (api) => answer(api, timeoutMs));
  }

  /** Null: no answer. */
  #exchange<T>(
    host: string,
    timeoutMs: number,
    serve: (api: Answering) => Promise<T>,
  ): Promise<T | null> {
    const { network } = this.#world;
    return new Promise((resolve) => {
      const cancel = this.#clock.after(timeoutMs, () => resolve(null));
      const end = (text: T | null): void =>
        this.#process.deliver(() => {
          cancel();
          resolve(text);
        });
      network.send(this.#node, host, () => {
        const api = this.#api(host);
        const machine = this.#world.machine(host);
        if (machine === null || !machine.up) return;
        if (api === null) {
          // Nothing listens there: the machine says so at once.
          if (!machine.frozen) network.send(host, this.#node, () => end(null));
          return;
        }
        api.process.deliver(() => {
          serve(api).then(
            (text) => network.send(host, this.#node, () => end(text)),
            () => undefined,
          );
        });
      });
    });
  }
}

async function agreement(
  { runtime }: Api,
  body: Readonly<Record<string, unknown>>,
): Promise<Reply> {
  const node = {
    agree: (request: Parameters<typeof runtime.failsafe.agree>[0]) =>
      runtime.failsafe.agree(request),
    snapshot: () => runtime.status.snapshot(),
  };
  return await agree(node, body).catch(() => INTERNAL);
}

async function answer(api: Answering, patienceMs: number): Promise<string> {
  if ('answer' in api) return api.answer();
  const { clock, runtime } = api;
  const fresh = await within(
    clock,
    lookTime(patienceMs, runtime.status.snapshot()),
    'looking at PostgreSQL',
    runtime.freshen(),
  ).then(
    () => true,
    () => false,
  );
  const snapshot = runtime.status.snapshot();
  return JSON.stringify(patroniBody(fresh ? snapshot : withoutAnswers(snapshot)));
}

function hostOf(apiUrl: string | null): string | null {
  return /^http:\/\/([^:/]+)/.exec(apiUrl ?? '')?.[1] ?? null;
}
