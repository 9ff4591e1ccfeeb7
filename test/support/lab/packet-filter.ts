/**
 * Faults of links, made with iptables, for machines in network namespaces and in containers. A packet is always dropped
 * where it arrives. If the sender's own filter dropped it, its TCP would be told, and would not behave as after a loss.
 */
import { setTimeout as sleep } from 'node:timers/promises';

/** A machine with a packet filter of its own. */
export interface Filtered {
  readonly address: string;
  /** Runs iptables-restore there, with this input and without flushing the present rules. */
  restore(input: string): Promise<unknown>;
}

/** The packets that are dropped. They meet every condition that is given. */
export interface Packets {
  /** The probability that a packet is dropped. */
  readonly share?: number;
  /** The size of the IP packet, in bytes. */
  readonly largerThan?: number;
  /** The TCP port at either end of the connection. */
  readonly port?: number;
}

/** The links between one machine and some others. */
export interface Links {
  readonly machine: Filtered;
  readonly peers: readonly Filtered[];
  /** As `machine` sees it. Default: both. */
  readonly direction?: 'sent' | 'received' | 'both' | undefined;
}

export interface Flapping {
  readonly downMs: number;
  readonly upMs: number;
}

/** Applies all lines to the machine's packet filter in one step. */
export async function filter(machine: Filtered, lines: readonly string[]): Promise<void> {
  await machine.restore(['*filter', ...lines, 'COMMIT', ''].join('\n'));
}

export async function drop(links: Links, packets: Packets): Promise<void> {
  const conditions = conditionsOf(packets);
  const rulesFor = ({ address }: Filtered): string[] =>
    conditions.map((condition) => `-A INPUT -s ${address} ${condition} -j DROP`);
  await Promise.all(
    receiversOf(links).map(({ receiver, senders }) => filter(receiver, senders.flatMap(rulesFor))),
  );
}

let flappings = 0;

/**
 * Takes the links down, and then up and down in turns.
 * @returns a function that ends the flapping with the links up, and throws if a change has failed
 */
export async function flap(links: Links, { downMs, upMs }: Flapping): Promise<() => Promise<void>> {
  flappings += 1;
  const chain = `FLAP${flappings}`;
  // Declaring a chain also empties it.
  const empty = `:${chain} - [0:0]`;
  const down = [empty, `-A ${chain} -j DROP`];
  const receivers = receiversOf(links);
  const apply = (lines: readonly string[]): Promise<unknown> =>
    Promise.all(receivers.map(({ receiver }) => filter(receiver, lines)));
  await Promise.all(
    receivers.map(({ receiver, senders }) =>
      filter(receiver, [
        ...down,
        ...senders.map(({ address }) => `-A INPUT -s ${address} -j ${chain}`),
      ]),
    ),
  );
  const stop = new AbortController();
  const continuesAfter = (ms: number): Promise<boolean> =>
    sleep(ms, true, { signal: stop.signal }).catch(() => false);
  const alternate = async (): Promise<void> => {
    do {
      await continuesAfter(downMs);
      await apply([empty]);
    } while ((await continuesAfter(upMs)) && (await apply(down)));
  };
  const alternating = alternate();
  alternating.catch(() => undefined);
  return () => {
    stop.abort();
    return alternating;
  };
}

function conditionsOf({ share, largerThan, port }: Packets): readonly string[] {
  if (share !== undefined && !(share >= 0 && share <= 1))
    throw new RangeError(`the share of lost packets must be between 0 and 1, and is ${share}`);
  const common = [
    ...(largerThan === undefined ? [] : [`-m length --length ${largerThan + 1}:65535`]),
    ...(share === undefined
      ? []
      : [`-m statistic --mode random --probability ${share.toFixed(4)}`]),
  ].join(' ');
  if (port === undefined) return [common];
  return ['--sport', '--dport'].map((end) => `-p tcp ${end} ${port} ${common}`);
}

function receiversOf({ machine, peers, direction = 'both' }: Links) {
  return [
    ...(direction === 'sent' ? [] : [{ receiver: machine, senders: peers }]),
    ...(direction === 'received'
      ? []
      : peers.map((receiver) => ({ receiver, senders: [machine] }))),
  ];
}
