/**
 * Network namespaces joined by a bridge, with no route to anything else. The process must run under
 * scripts/chaos/enter.sh, which gives it a namespace of its own for the bridge.
 */
import { type Delay, startWire, type Wire } from './delay.ts';
import type { Lab } from './lab.ts';
import {
  drop,
  type Filtered,
  type Flapping,
  filter,
  flap,
  type Links,
  type Packets,
} from './packet-filter.ts';
import type { Place } from './place.ts';
import { ip, run } from './run.ts';

/** Names the writers and HAProxy among the peers of a member. */
export const CLIENTS = 'clients';
/** The members' programs keep none of the capabilities that the script has in its namespaces. */
const WITHOUT_RIGHTS = ['setpriv', '--inh-caps=-all', '--ambient-caps=-all', '--'];

/** The `enter` of a place, for a command that configures the network there or opens a raw socket. */
export const withRights = (enter: readonly string[]): readonly string[] =>
  enter.slice(0, -WITHOUT_RIGHTS.length);

export const hasNamespaces = (): boolean => process.env.TENURE_CHAOS_NETWORK === 'namespaces';

/** Which of a member's links a fault concerns. */
export interface WhichLinks extends Pick<Links, 'direction'> {
  /** Members, or {@link CLIENTS}. Default: all other machines, without the clients. */
  readonly peers?: readonly string[];
}

interface Host extends Filtered {
  readonly members: readonly string[];
  /**
   * Also the name of its port on the bridge. It is unique in the script, because several networks may exist at once, and
   * the kernel removes a closed network's interfaces later.
   */
  readonly namespace: string;
}

let networksCreated = 0;

export class Network {
  readonly #wires: Wire[] = [];
  readonly #bridge: string;
  /** The script's own address: its writers and HAProxy are here. */
  readonly #clients: Filtered;
  readonly #hosts: readonly Host[];
  readonly #flappings: (() => Promise<void>)[] = [];

  private constructor(number: number, hosts: readonly (readonly string[])[], family: 4 | 6) {
    // 2001:db8::/32 is reserved for documentation (RFC 3849).
    const subnet = family === 4 ? `10.77.${number % 256}.` : `2001:db8:${1 + number}::`;
    this.#bridge = `lab${number}`;
    this.#clients = filtered(`${subnet}1`, []);
    this.#hosts = hosts.map((members, index) => {
      const namespace = `lab${number}-${index + 1}`;
      return {
        ...filtered(`${subnet}${index + 11}`, entering({ namespace })),
        members,
        namespace,
      };
    });
  }

  /**
   * Creates one namespace for each entry. The members in a list share a namespace and an address.
   * @param family with 6, nothing but loopback has an IPv4 address
   */
  static async create(
    hosts: readonly (string | readonly string[])[],
    family: 4 | 6 = 4,
  ): Promise<Network> {
    if (!hasNamespaces()) {
      throw new Error('no network namespaces: run the script under scripts/chaos/enter.sh');
    }
    const network = new Network(
      networksCreated,
      hosts.map((members) => [members].flat()),
      family,
    );
    networksCreated += 1;
    await network.#build();
    return network;
  }

  async #build(): Promise<void> {
    const bridge = this.#bridge;
    await ip([
      // Without an address of its own, a bridge takes that of a port, and changes it when the ports change.
      `link add ${bridge} address 02:00:00:00:00:77 type bridge`,
      `link set ${bridge} up`,
      `addr add ${onLink(this.#clients.address, bridge)}`,
      ...this.#hosts.flatMap(({ namespace }) => [
        `netns add ${namespace}`,
        `link add ${namespace} type veth peer name eth0 netns ${namespace}`,
        `link set ${namespace} master ${bridge} up`,
      ]),
    ]);
    for (const host of this.#hosts) {
      await ip(
        ['link set lo up', `addr add ${onLink(host.address, 'eth0')}`, 'link set eth0 up'],
        entering(host),
      );
    }
  }

  /** Frees the names for another network. The kernel removes everything when the script ends. */
  async close(): Promise<void> {
    await this.#endFlappings();
    await ip([
      `link del ${this.#bridge}`,
      ...this.#hosts.map(({ namespace }) => `netns del ${namespace}`),
    ]);
  }

  get clientsAddress(): string {
    return this.#clients.address;
  }

  place(name: string): Place {
    const host = this.#host(name);
    return { address: host.address, enter: [...entering(host), ...WITHOUT_RIGHTS] };
  }

  /** What `from` sends does not arrive at `to`, silently. */
  async cut(from: string, to: string): Promise<void> {
    await this.drop(from, {}, { peers: [to], direction: 'sent' });
  }

  /** Neither hears the other. */
  async separate(one: string, other: string): Promise<void> {
    await this.cut(one, other);
    await this.cut(other, one);
  }

  /** Drops all packets between this member and the others, except those of connections to `openPorts`. */
  async isolate(
    name: string,
    others: readonly string[],
    openPorts: readonly number[] = [],
  ): Promise<void> {
    const addresses = others.map((one) => this.#peer(one).address);
    const accepted = openPorts.flatMap((port) =>
      ['INPUT', 'OUTPUT'].flatMap((chain) =>
        ['--sport', '--dport'].map((end) => `-A ${chain} -p tcp ${end} ${port} -j ACCEPT`),
      ),
    );
    const dropped = addresses.flatMap((address) => [
      `-A OUTPUT -d ${address} -j DROP`,
      `-A INPUT -s ${address} -j DROP`,
    ]);
    await filter(this.#host(name), [...accepted, ...dropped]);
  }

  /** Drops packets to this TCP port, also those from the member's own namespace. */
  async blockPort(name: string, port: number): Promise<void> {
    await filter(this.#host(name), [`-A INPUT -p tcp --dport ${port} -j DROP`]);
  }

  /** Drops every packet of this member's namespace until {@link plugIn}. Removes its other rules. */
  async unplug(name: string): Promise<void> {
    await filter(this.#host(name), [':INPUT DROP [0:0]', ':OUTPUT DROP [0:0]', '-F']);
  }

  async plugIn(name: string): Promise<void> {
    await filter(this.#host(name), [':INPUT ACCEPT [0:0]', ':OUTPUT ACCEPT [0:0]']);
  }

  /** Drops these packets on the links of this member's machine, silently. */
  async drop(name: string, packets: Packets, which: WhichLinks = {}): Promise<void> {
    await drop(this.#links(name, which), packets);
  }

  /** Takes the links of this member's machine down, and then up and down in turns until {@link mend}. */
  async flap(name: string, times: Flapping, which: WhichLinks = {}): Promise<void> {
    this.#flappings.push(await flap(this.#links(name, which), times));
  }

  /** What this one sends, to anybody, goes out at this rate, and what waits longer than 400 ms is lost. */
  async slow(name: string, kilobits: number): Promise<void> {
    const rate = ['rate', `${kilobits}kbit`, 'burst', '4kb', 'latency', '400ms'];
    const command = ['tc', 'qdisc', 'replace', 'dev', 'eth0', 'root', 'tbf', ...rate];
    await run([...entering(this.#host(name)), ...command]);
  }

  /** From now on, every packet to a machine has this delay. A round trip between two machines has it twice. */
  async delay(lab: Lab, delay: Delay): Promise<void> {
    for (const { namespace: port } of this.#hosts.slice(this.#wires.length)) {
      const wire = await startWire(lab.path('wires', port), port, this.#bridge);
      this.#wires.push(wire);
      await ip([`link set ${port} master ${wire.bridge}`]);
    }
    for (const wire of this.#wires) await wire.setDelay(delay);
  }

  /** Ends every cut, loss, flapping and rate limit. An unplugged member stays unplugged. */
  async mend(): Promise<void> {
    await this.#endFlappings();
    await filter(this.#clients, ['-F INPUT']);
    for (const host of this.#hosts) {
      await filter(host, ['-F']);
      // It fails where there is none to remove.
      await run([...entering(host), 'tc', 'qdisc', 'del', 'dev', 'eth0', 'root']).catch(() => '');
    }
  }

  async #endFlappings(): Promise<void> {
    await Promise.all(this.#flappings.splice(0).map((end) => end()));
  }

  #links(name: string, { peers, direction }: WhichLinks): Links {
    const machine = this.#host(name);
    // Members that share a machine must not double its rules, which would lose more than the share.
    const chosen = new Set<Filtered>(peers?.map((one) => this.#peer(one)) ?? this.#hosts);
    chosen.delete(machine);
    return { machine, peers: [...chosen], direction };
  }

  #peer(name: string): Filtered {
    return name === CLIENTS ? this.#clients : this.#host(name);
  }

  #host(name: string): Host {
    const host = this.#hosts.find(({ members }) => members.includes(name));
    if (host === undefined) throw new Error(`no member ${name} in the network`);
    return host;
  }
}

const onLink = (address: string, device: string): string =>
  address.includes(':') ? `${address}/64 dev ${device} nodad` : `${address}/24 dev ${device}`;

function entering({ namespace }: Pick<Host, 'namespace'>): readonly string[] {
  return ['nsenter', `--net=/run/netns/${namespace}`, '--'];
}

function filtered(address: string, enter: readonly string[]): Filtered {
  const program = address.includes(':') ? 'ip6tables-restore' : 'iptables-restore';
  return {
    address,
    restore: (input) => run([...enter, program, '--wait', '--noflush'], { input }),
  };
}
