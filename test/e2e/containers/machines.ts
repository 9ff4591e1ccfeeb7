/** Debian machines with systemd and addresses of their own: containers on a network that has no way out. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { CHECKOUT, waitFor } from '../../support/lab/index.ts';
import { told } from './composed.ts';
import { Terminal } from './terminal.ts';

/** Reserved for documentation (RFC 5737), so that an engine's route to it hides no real network. */
const SUBNET = '198.51.100.';

/**
 * systemd gets a cgroup tree of its own. Shared mounts are what it has on a real machine, and what its units need
 * for their credentials and private directories. The machine reports 2 GB of memory, not all of its host's.
 */
const BOOT = `
umount -R /sys/fs/cgroup && mount -t cgroup2 none /sys/fs/cgroup
sed 's/^MemTotal:.*/MemTotal: 2097152 kB/' /proc/meminfo > /run/meminfo && mount --bind /run/meminfo /proc/meminfo
mount --make-rshared /
exec /usr/lib/systemd/systemd`;

/**
 * Puts /var/lib on an ext4 of its own, which can fill up, stall, and lose what was not synced. It needs no barriers,
 * because the host keeps its power.
 */
const OWN_DISK = `
mknod /dev/loop-control c 10 237
for n in $(seq 0 127); do mknod /dev/loop$n b 7 $n; done
[ -e /disk.img ] || mkfs.ext4 -q -m 0 -d /var/lib /disk.img 4G
mount -o loop,nobarrier /disk.img /var/lib`;
const LOOP_DEVICES = ['--device-cgroup-rule=b 7:* rmw', '--device-cgroup-rule=c 10:237 rmw'];
/** A process that waits for a frozen file system cannot be killed. */
const THAW = '[ ! -e /disk.img ] || fsfreeze --unfreeze /var/lib 2> /dev/null || true';
/**
 * Runs the program in `$1` on the machine's own disk. The processes stop first, so that none sees an I/O error. That also
 * stops the runc of a `docker exec` that is just starting, and the engine answers nothing for the container until it ends.
 */
const DROP_UNSYNCED = `if [ -e /disk.img ]; then
  kill -STOP -1
  pkill -KILL '^runc:' || [ $? = 1 ]
  perl -e "$1" /disk.img /var/lib
fi`;

export interface Outcome {
  readonly code: number;
  /** Standard output and standard error, as a terminal would show them. */
  readonly output: string;
}

async function docker(...args: string[]): Promise<string> {
  return (await execa('docker', args)).stdout;
}

interface MachineOptions {
  readonly name: string;
  readonly address: string;
  readonly container: string;
  readonly image: string;
  /** Who types the commands. `dba` is an ordinary user who may use sudo. */
  readonly user: 'dba' | 'root';
  /** Further options of `docker create`. */
  readonly flags: readonly string[];
  /** A script that runs at each boot, before systemd. */
  readonly beforeBoot: string;
  /** The command that prints Tenure's recent log. */
  readonly log?: string | undefined;
}

/** What the machines have installed. */
interface System extends Pick<MachineOptions, 'image' | 'flags' | 'log'> {
  /** A file for the user's home directory. */
  readonly upload: string;
  readonly beforeBoot?: string;
  /** A command for a new machine. */
  readonly prepare?: string;
}

const JOURNAL =
  'sudo journalctl --no-pager -o short-precise -n 100 -u tenure@main -u tenure-machine -u tenure-haproxy';

export class Machine {
  readonly name: string;
  address: string;
  readonly #container: string;
  readonly #user: MachineOptions['user'];
  readonly #log: string;

  private constructor({ name, address, container, user, log = JOURNAL }: MachineOptions) {
    this.#log = log;
    this.name = name;
    this.address = address;
    this.#container = container;
    this.#user = user;
  }

  /** Creates a machine that is switched off. */
  static async create(options: MachineOptions): Promise<Machine> {
    await docker(
      'create',
      `--name=${options.container}`,
      `--hostname=${options.name}`,
      // What systemd needs; less than a privileged container, which not every host can give.
      '--cap-add=SYS_ADMIN',
      '--security-opt=seccomp=unconfined',
      '--security-opt=apparmor=unconfined',
      '--cgroupns=private',
      '--tmpfs=/run',
      '--env=container=docker',
      '--stop-signal=SIGRTMIN+3',
      ...options.flags,
      options.image,
      ...['sh', '-ec', `${options.beforeBoot}${BOOT}`],
    );
    return new Machine(options);
  }

  /** Runs a command line, as `dba` in that user's home directory. */
  async type(line: string, user = this.#user): Promise<Outcome> {
    const directory = user === 'dba' ? '/home/dba' : '/';
    const { exitCode, stdout, stderr } = await execa(
      'docker',
      ['exec', '-u', user, '-w', directory, this.#container, 'bash', '-c', `exec 2>&1\n${line}`],
      { reject: false },
    );
    return { code: exitCode ?? -1, output: `${stdout}${stderr}`.trim() };
  }

  /** The output of a command line that must succeed. */
  async run(line: string): Promise<string> {
    const { code, output } = await this.type(line);
    if (code !== 0) throw new Error(`${this.name}$ ${line}\nexit code ${code}:\n${output}`);
    return output;
  }

  /** Starts a command line in a terminal of `dba`, where it can ask questions and be interrupted. */
  open(line: string): Terminal {
    const inside = ['docker', 'exec', '-i', '-u', 'dba', '-w', '/home/dba', this.#container];
    return new Terminal(inside, line);
  }

  async upload(file: string): Promise<void> {
    await docker('cp', file, `${this.#container}:/home/dba/`);
  }

  async changeAddress(address: string): Promise<void> {
    await this.run(`sudo ip address flush dev eth0; sudo ip address add ${address}/24 dev eth0`);
    this.address = address;
  }

  /** Confines the machine to the host's first processors. */
  async useProcessors(count: number): Promise<void> {
    await docker('update', `--cpuset-cpus=0-${count - 1}`, this.#container);
  }

  async powerOn(): Promise<void> {
    await docker('start', this.#container);
    await waitFor(
      `systemd on ${this.name}`,
      120_000,
      async (seen) => {
        // As root, systemctl does not depend on D-Bus, which can be missing after a power loss.
        const { output } = await this.type('systemctl is-system-running --wait', 'root');
        seen(output);
        return /^(running|degraded)$/.test(output);
      },
      250,
    );
  }

  /** The link goes down before the processes die, so that no peer sees a connection being closed. */
  async cutPower(): Promise<void> {
    const script = `ip link set eth0 down\n${THAW}\n${DROP_UNSYNCED}`;
    const program = readFileSync(join(CHECKOUT, 'scripts/env/drop-unsynced.pl'), 'utf8');
    await docker('exec', this.#container, 'bash', '-ec', script, 'bash', program);
    await docker('kill', this.#container);
  }

  async shutDown(): Promise<void> {
    await docker('stop', '-t', '120', this.#container);
  }

  async reboot(): Promise<void> {
    await this.shutDown();
    await this.powerOn();
  }

  async remove(): Promise<void> {
    await execa('docker', ['exec', this.#container, 'sh', '-c', THAW], { reject: false });
    await docker('rm', '--force', '--volumes', this.#container);
  }

  async journal(): Promise<string> {
    return (await this.type(this.#log)).output;
  }
}

export class Machines {
  readonly #network = `tenure-machines-${process.pid}`;
  readonly #machines = new Map<string, Machine>();
  readonly #ownDisks: boolean;
  readonly #system: System | undefined;
  readonly subnet: string;

  /** @param subnet its own for each test file, because they may run side by side; 198.18.0.0/15 is for tests too */
  constructor(
    subnet = SUBNET,
    { ownDisks = false, system }: { ownDisks?: boolean; system?: System } = {},
  ) {
    this.#system = system;
    this.#ownDisks = ownDisks;
    this.subnet = subnet;
  }

  /** Boots db1, db2 and so on, at the addresses .11, .12 and so on, with the .deb in the user's home directory. They share /mnt/backups. */
  async boot(count: number): Promise<void> {
    await docker('network', 'create', '--internal', `--subnet=${this.subnet}0/24`, this.#network);
    await this.replace(count);
  }

  /** Boots new machines in place of the present ones. Only /mnt/backups stays. */
  async replace(count: number): Promise<void> {
    await this.#removeMachines();
    const booted = await Promise.allSettled(
      Array.from({ length: count }, (_, index) => this.bootNew(`db${index + 1}`)),
    );
    for (const one of booted) if (one.status === 'rejected') throw one.reason;
  }

  /** Boots a new machine, in place of the one with that name if there is one. dr1, of a second site, is at .111. */
  async bootNew(name: string, image?: string): Promise<Machine> {
    await this.discard(name);
    const number = Number(name.slice('db'.length));
    const address = `${this.subnet}${(name.startsWith('dr') ? 110 : 10) + number}`;
    const system: System = this.#system ?? {
      image: told('TENURE_TEST_MACHINE'),
      flags: [],
      upload: told('TENURE_TEST_DEB'),
    };
    const machine = await Machine.create({
      name,
      address,
      container: `${this.#network}-${name}`,
      image: image ?? system.image,
      log: system.log,
      user: 'dba',
      flags: [
        `--network=${this.#network}`,
        `--ip=${address}`,
        `--network-alias=${name}`,
        '--cap-add=NET_ADMIN',
        '--cap-add=SYS_NICE',
        // needrestart reads the memory maps of other users' processes.
        '--cap-add=SYS_PTRACE',
        `--volume=${this.#network}:/mnt/backups`,
        `--volume=${this.#network}-engines:/engines`,
        '--shm-size=1g',
        ...system.flags,
        ...(this.#ownDisks ? LOOP_DEVICES : []),
      ],
      beforeBoot: this.#ownDisks ? OWN_DISK : (system.beforeBoot ?? ''),
    });
    this.#machines.set(name, machine);
    await machine.upload(system.upload);
    await machine.powerOn();
    if (system.prepare) await machine.run(system.prepare);
    return machine;
  }

  async discard(name: string): Promise<void> {
    await this.#machines.get(name)?.remove();
    this.#machines.delete(name);
  }

  get(name: string): Machine {
    const machine = this.#machines.get(name);
    if (machine === undefined) throw new Error(`there is no machine ${name}`);
    return machine;
  }

  get all(): readonly Machine[] {
    return [...this.#machines.values()].toSorted((a, b) => a.name.localeCompare(b.name));
  }

  async #removeMachines(): Promise<void> {
    await Promise.all(this.all.map(({ name }) => this.discard(name)));
  }

  async remove(): Promise<void> {
    await this.#removeMachines();
    await docker('volume', 'rm', '--force', this.#network, `${this.#network}-engines`);
    await docker('network', 'rm', this.#network);
  }
}
