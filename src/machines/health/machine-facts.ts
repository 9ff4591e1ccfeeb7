/** The daemon's source of the facts about services, etcd and rotation: one request to each tenure-machine, on a kept connection. */
import { readFile } from 'node:fs/promises';
import { Agent } from 'node:https';
import type { AgreedClock } from '../../base/agreed-clock.ts';
import { clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { Facts, OwnEtcdFacts, PasswordFacts } from '../../health/facts.ts';
import type { ServiceReport } from '../../protocol/machine-services.ts';
import { revokesLiveLeases } from '../etcd/versions.ts';
import type { Layout } from '../layout.ts';
import { inspectPasswords } from '../postgres/role-passwords.ts';
import { readTls, send } from '../protocol.ts';
import { failedReport, SERVICES } from '../services-client.ts';
import { knownVoters, type Machine, readMachine } from '../settings.ts';
import { stampOf } from '../system/file-stamp.ts';
import type { Overview } from './overview.ts';

const ANSWER_MS = 4000;

type Answer = ServiceReport & { readonly overview?: Overview | undefined };
type Found = Pick<Facts, 'services' | 'ownEtcd' | 'rotation' | 'otherSite'>;

export class MachineFacts {
  readonly #layout: Layout;
  readonly #clocks: Pick<AgreedClock, 'note'> | undefined;
  readonly #answers = new Map<string, { readonly at: number; readonly answer: Answer }>();
  /** By address. These stay while a machine does not answer. */
  readonly #versions = new Map<string, string>();
  readonly #faults = new Map<string, string | null>();
  #listed: Overview['machines'] = [];
  #client: { readonly machine: Machine; readonly agent: Agent; readonly files: string } | null =
    null;
  #passwords: PasswordFacts | undefined;
  #passwordsStamp = '';
  #why = 'no tenure-machine has reported on the cluster';

  /** @param clocks gets the readings of the witnesses' clocks */
  constructor(layout: Layout, clocks?: Pick<AgreedClock, 'note'>) {
    this.#clocks = clocks;
    this.#layout = layout;
  }

  get facts(): Found {
    const unknown = { known: false, why: this.#why } as const;
    const machine = this.#client?.machine;
    const machines = machine ? this.#machines(machine) : [];
    const voters = machines.filter(({ voter }) => voter);
    const reports = machines.flatMap(({ name, address, voter }) => {
      const { answer } = this.#answers.get(address) ?? {};
      return answer ? { ...answer, name, address, onlyVoter: voter && voters.length === 1 } : [];
    });
    const overview = this.#overview();
    const own =
      machine?.cluster.own_etcd === false ? null : overview && this.#ownEtcd(overview, machines);
    const [site] = reports
      .flatMap((one) => one.overview?.otherSite ?? [])
      .sort((a, b) => b.checkedAt.localeCompare(a.checkedAt));
    return {
      ...(overview?.hasOtherSite && {
        otherSite: site
          ? { known: true, value: site }
          : { known: false, why: "the leader's tenure-machine has not reported on it" },
      }),
      services:
        machine && reports.length === machines.length ? { known: true, value: reports } : unknown,
      ownEtcd: own === undefined ? unknown : { known: true, value: own },
      rotation: overview?.rotation
        ? { known: true, value: { ...overview.rotation, passwords: this.#passwords } }
        : unknown,
    };
  }

  get steadyEtcd(): string | undefined {
    const all = this.#listed.map(({ address }) => this.#answers.get(address)?.answer.overview);
    const [steady, ...others] = new Set(all.map((overview) => overview?.steadyEtcd));
    return others.length === 0 ? steady : undefined;
  }

  /** Never rejects. */
  async refresh(): Promise<void> {
    try {
      const { machine, agent } = await this.#connect();
      await this.#readPasswords(machine);
      const addresses = this.#machines(machine).map(({ address }) => address);
      for (const address of this.#answers.keys())
        if (!addresses.includes(address)) this.#answers.delete(address);
      await Promise.all(addresses.map((address) => this.#ask(machine, agent, address)));
    } catch (error) {
      this.#answers.clear();
      this.#why = `tenure-machine cannot be asked: ${messageOf(error)}`;
    }
  }

  async #connect(): Promise<{ machine: Machine; agent: Agent }> {
    const layout = this.#layout;
    const tls = await readTls(layout);
    const files = JSON.stringify([tls, await readFile(layout.machine, 'utf8')]);
    if (this.#client?.files === files) return this.#client;
    const machine = await readMachine(layout);
    this.#client?.agent.destroy();
    this.#client = { machine, files, agent: new Agent({ ...tls, keepAlive: true }) };
    return this.#client;
  }

  /** Only after a change, because parsing main.yml in every round would be a good part of the idle cost. */
  async #readPasswords(machine: Machine): Promise<void> {
    const { passwords, tenure } = this.#layout;
    const stamp = stampOf([passwords, tenure]);
    if (stamp === this.#passwordsStamp) return;
    this.#passwords = await inspectPasswords(machine);
    this.#passwordsStamp = stamp;
  }

  async #ask({ ports }: Machine, agent: Agent, host: string): Promise<void> {
    const askedAt = clock.now();
    const request = { ...SERVICES, timeoutMs: ANSWER_MS };
    const sent = await send({ host, port: ports.machine, agent }, request, { cached: true });
    const answer: Answer = sent.known ? sent.value : failedReport(sent.why);
    this.#answers.set(host, { at: clock.now(), answer });
    if (answer.overview === undefined) return;
    const { witnessClock } = answer.overview;
    if (witnessClock) this.#clocks?.note(witnessClock.name, witnessClock.date, askedAt);
    this.#faults.set(host, answer.overview.etcdFault);
    for (const { address, version } of answer.overview.compared)
      this.#versions.set(address, version);
    const { machines = [] } = this.#overview() ?? {};
    if (machines.length > 0) this.#listed = machines;
  }

  #overview(): Overview | undefined {
    const all = [...this.#answers.values()]
      .sort((a, b) => b.at - a.at)
      .flatMap(({ answer }) => answer.overview ?? []);
    return all.find(({ quorum }) => quorum) ?? all[0];
  }

  /** machine.yml has only the addresses of the others. */
  #machines(machine: Machine): Overview['machines'] {
    if (this.#listed.length > 0) return this.#listed;
    return [...new Set([machine.address, ...machine.peers])].map((address) => ({
      name: address === machine.address ? machine.name : address,
      address,
      voter: knownVoters(machine).includes(address),
      learner: false,
    }));
  }

  #ownEtcd({ quorum, compared }: Overview, machines: Overview['machines']): OwnEtcdFacts {
    return {
      quorum,
      machines: machines.map(({ address, ...entry }) => {
        const sample = compared.find((one) => one.address === address);
        const version = this.#versions.get(address);
        return {
          ...entry,
          compared: sample !== undefined,
          differs: sample?.differs ?? false,
          fault: this.#faults.get(address) ?? null,
          unsafeVersion: version && revokesLiveLeases(version) ? version : null,
          problems: this.#answers.get(address)?.answer.overview?.problems ?? ['it does not answer'],
        };
      }),
    };
  }
}
