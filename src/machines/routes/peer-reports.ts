/** Asks the other machines about their routes, for as long as this machine has doubts about its own. */
import { Agent } from 'node:https';
import { clock } from '../../base/clock.ts';
import type { Snapshot } from '../cluster.ts';
import { askMachine, readTls, send } from '../protocol.ts';
import type { Machine } from '../settings.ts';
import type { PeerAnswer } from './decide.ts';
import {
  ROUTE_QUESTION,
  type RouteAnswer,
  type RouteQuestion,
  type RouteReport,
} from './route-report.ts';

/** An answer counts for this long, and a machine that has given none for this long is unreachable. */
const VALID_MS = ROUTE_QUESTION.timeoutMs;
const EVERY_MS = 900;
const RELAY_MS = 1000;
/** A machine logs each request that it refuses. */
const AFTER_REFUSAL_MS = 60_000;

interface Peer {
  isAsking: boolean;
  askAt: number;
  /** Until then it counts as reachable. */
  heardUntil: number;
  last?: { readonly report: RouteReport; readonly at: number };
}

export class PeerReports {
  readonly #machine: Machine;
  /** Its connections stay open, because under heavy loss a TLS handshake takes many seconds. */
  #agent: Agent | null = null;
  #peers = new Map<string, Peer>();

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  get answers(): PeerAnswer[] {
    const now = clock.now();
    return [...this.#peers].map(([address, { last, heardUntil }]): PeerAnswer => {
      if (last !== undefined && now - last.at < VALID_MS) return { address, report: last.report };
      return { address, report: now < heardUntil ? 'unknown' : 'unreachable' };
    });
  }

  /** Sends the question in the background to each machine that is due. */
  async ask(addresses: readonly string[], question: RouteQuestion): Promise<void> {
    this.#agent ??= new Agent({ ...(await readTls(this.#machine.layout)), keepAlive: true });
    const now = clock.now();
    const fresh = (): Peer => ({ isAsking: false, askAt: now, heardUntil: now + VALID_MS });
    this.#peers = new Map(addresses.map((one) => [one, this.#peers.get(one) ?? fresh()]));
    for (const [address, peer] of this.#peers)
      if (!peer.isAsking && now >= peer.askAt) void this.#askOne(address, peer, question);
  }

  forget(): void {
    this.#agent?.destroy();
    this.#agent = null;
    this.#peers.clear();
  }

  /** Never rejects. */
  async #askOne(host: string, peer: Peer, question: RouteQuestion): Promise<void> {
    const target = { host, port: this.#machine.ports.machine, agent: this.#agent ?? false };
    peer.isAsking = true;
    peer.askAt = clock.now() + EVERY_MS;
    const answer = await send(target, ROUTE_QUESTION, question);
    peer.isAsking = false;
    if (answer.known) {
      const { address, report } = answer.value;
      peer.heardUntil = clock.now() + VALID_MS;
      const author = this.#peers.get(address);
      if (author && report) author.last = { report, at: clock.now() };
      return;
    }
    if (answer.isRefusal) peer.askAt = clock.now() + AFTER_REFUSAL_MS;
    if (answer.isRefusal || /refused|certificate/i.test(answer.why))
      peer.heardUntil = peer.askAt + VALID_MS;
  }
}

/** A witness has no routes. It passes the question on to the leader's machine, which the caller may be unable to reach. */
export async function relayQuestion(
  machine: Machine,
  snapshot: Snapshot | null,
  question: RouteQuestion,
): Promise<RouteAnswer> {
  const own = { address: machine.address };
  const leader = snapshot?.view.leader?.name;
  const address = snapshot?.registry.machines.find(({ name }) => name === leader)?.address;
  if (address === undefined) return own;
  const answer = await askMachine(
    machine,
    address,
    { ...ROUTE_QUESTION, timeoutMs: RELAY_MS },
    question,
  );
  return answer.known ? answer.value : own;
}
