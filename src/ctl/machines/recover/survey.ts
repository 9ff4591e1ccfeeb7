import { connect } from 'node:tls';
import { clock, within } from '../../../base/clock.ts';
import { pollUntil } from '../../../base/wait.ts';
import type { Known } from '../../../core/model/known.ts';
import { isStandby, remoteSql } from '../../../machines/postgres/sql.ts';
import { askMachine, type MachineRequest, readTls } from '../../../machines/protocol.ts';
import { registryOf } from '../../../machines/recovery/kept-keys.ts';
import { portState, readEtcdAt } from '../../../machines/recovery/notice-exchange.ts';
import {
  type Moves,
  ownReport,
  RECOVERY_REPORT,
  type SurvivorReport,
} from '../../../machines/recovery/report.ts';
import type { Machine } from '../../../machines/settings.ts';

const CONNECT_MS = 2200;
const ANSWER_MS = 5000;
/** How long a refused port is tried: in general, and on a machine that an interrupted run has made restart. */
const RESTART_MS = { any: 4000, held: 20_000 } as const;
const POLL_MS = 200;
const WRONG_DATES: readonly unknown[] = ['CERT_HAS_EXPIRED', 'CERT_NOT_YET_VALID'];

export interface Answer {
  readonly address: string;
  readonly report: SurvivorReport | null;
  readonly hasQuorum: boolean;
  readonly isPrimary: boolean;
  /** Why a machine of this cluster that runs there gave no report. */
  readonly failure: string | null;
}

/** Any certificate of the CA is accepted, because that of a machine with a new address names the old one. */
const ANY_NAME = { checkServerIdentity: () => undefined };

export function askSurvivor<Body, Value>(
  machine: Machine,
  address: string,
  request: MachineRequest<Body, Value>,
  body: NoInfer<Body>,
): Promise<Known<Value>> {
  return askMachine(machine, address, request, body, ANY_NAME);
}

/** A stranger may have taken the address. A port that accepts and then hangs may be a frozen machine of ours. */
async function mayBeOurs(machine: Machine, address: string, port: number): Promise<boolean> {
  const socket = connect({
    host: address,
    port,
    ...(await readTls(machine.layout)),
    ...ANY_NAME,
    timeout: ANSWER_MS,
  });
  return await new Promise<boolean>((resolve) => {
    socket.on('secureConnect', () => resolve(true)).on('timeout', () => resolve(true));
    socket.on('error', ({ code }: NodeJS.ErrnoException) => resolve(WRONG_DATES.includes(code)));
  }).finally(() => socket.destroy());
}

export async function askAddress(machine: Machine, address: string, moves: Moves): Promise<Answer> {
  const { ports } = machine;
  const ifOpen = async <T>(port: number, ask: () => Promise<T>): Promise<T | null> =>
    (await portState(address, port, CONNECT_MS)) === 'open' ? await ask() : null;
  const askRole = async (): Promise<boolean> =>
    await isStandby(await remoteSql(machine, address, ports.postgres));
  const [report, etcd, standby, ...services] = await Promise.all([
    ifOpen(ports.machine, () => askSurvivor(machine, address, RECOVERY_REPORT, moves)),
    ifOpen(ports.etcdClient, () => readEtcdAt(machine, address)),
    ifOpen(ports.postgres, () =>
      within(clock, ANSWER_MS, 'PostgreSQL', askRole()).catch(() => null),
    ),
    ...[ports.machine, ports.rest, ports.etcdPeer].map((port) =>
      ifOpen(port, () => mayBeOurs(machine, address, port)),
    ),
  ]);
  const found = { address, hasQuorum: etcd !== null };
  if (report?.known)
    return { ...found, report: report.value, isPrimary: report.value.isPrimary, failure: null };
  const runs = standby !== null || services.includes(true);
  return {
    ...found,
    report: null,
    isPrimary: standby === false,
    failure: runs ? (report?.why ?? 'no connection') : null,
  };
}

/** A survivor whose services are all restarting must not be taken for lost. */
async function askPatiently(
  machine: Machine,
  address: string,
  moves: Moves,
  ms: number,
): Promise<Answer> {
  const [answer] = await pollUntil(
    clock,
    { limitMs: ms, everyMs: POLL_MS },
    () =>
      Promise.all([askAddress(machine, address, moves), portState(address, machine.ports.machine)]),
    ([{ report }, state]) => report !== null || state === 'silent',
  );
  return answer;
}

/** The first answer is this machine's. A survivor may know of machines that this one does not. */
export async function survey(machine: Machine, moves: Moves): Promise<Answer[]> {
  const own = await ownReport(machine, moves);
  const ownQuorum = readEtcdAt(machine, machine.address);
  const asked = new Set([own.address]);
  const answers: Answer[] = [];
  const patienceWith = (address: string): number =>
    own.hold?.survivors.some((one) => one.address === address) ? RESTART_MS.held : RESTART_MS.any;
  const knownTo = ({ peers, former, keys, hold }: SurvivorReport): string[] => [
    former,
    ...peers,
    // An interrupted command may already have moved its machine to a new address.
    ...(hold?.survivors.map(({ address }) => address) ?? []),
    ...(registryOf(machine.scope, keys?.values ?? {})?.machines.map(({ address }) => address) ??
      []),
  ];
  for (let known = [...moves.map(({ address }) => address), ...knownTo(own)]; known.length > 0;) {
    const fresh = [...new Set(known)].filter((address) => !asked.has(address));
    for (const address of fresh) asked.add(address);
    const more = await Promise.all(
      fresh.map((address) => askPatiently(machine, address, moves, patienceWith(address))),
    );
    answers.push(...more);
    known = more.flatMap(({ report }) => (report === null ? [] : knownTo(report)));
  }
  const hasQuorum = (await ownQuorum) !== null;
  return [
    { address: own.address, report: own, hasQuorum, isPrimary: own.isPrimary, failure: null },
    ...answers,
  ];
}
