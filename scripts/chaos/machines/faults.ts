/** What happens to operators. Each fault ends by itself; its consequences are left to Tenure and the operator. */
import { asRoot } from '../../../test/e2e/containers/cluster-checks.ts';
import type { Machine } from '../../../test/e2e/containers/machines.ts';
import { pause, waitFor } from '../../../test/support/lab/index.ts';
import { drop, flap } from '../../../test/support/lab/packet-filter.ts';
import { FLAPPING, LARGE_PACKETS, LARGE_RECORD, LOSSY, WRITES_PER_SECOND } from '../sickness.ts';
import { COMMAND_PID } from './operator.ts';
import type { Scene } from './scene.ts';
import type { Fault, FaultKind } from './schedule.ts';
import { limitWrites, linksOf, mend } from './sickness.ts';

/** Longer than `ttl`. */
const LASTING_MS = 35_000;
const NOTIFIED_MS = 150_000;

type Action = (machine: Machine, scene: Scene) => Promise<unknown>;

interface Effect {
  readonly everywhere?: true;
  /** Whose primary it may cost its role: its victim's (default), any by disturbing etcd, or none. */
  readonly threatens?: 'any' | 'none';
  readonly begin: Action;
  readonly end?: Action;
  /** The notifications that tell of it, as `Receiver.open` has them. */
  readonly notice?: (victim: string) => string;
}

const script =
  (text: string): Action =>
  (machine) =>
    machine.run(asRoot(text));
const OUTAGE = 'isolated|etcd.no-quorum|failover.no-(primary|leader)';
const unavailable = (victim: string): string =>
  `${OUTAGE}|(member-down|not-promotable|voter-down) .*${victim}`;
const POWER: Effect = {
  begin: (machine) => machine.cutPower(),
  end: (machine) => machine.powerOn(),
};

/** Changes the ARP entries between a machine and the other members. Clients still reach all of them. */
const neighbours =
  (command: (address: string) => string): Action =>
  (machine, { machines, outside }) =>
    Promise.all(
      machines.all
        .filter((peer) => peer !== machine && peer !== outside)
        .flatMap((peer) => [
          machine.run(command(peer.address)),
          peer.type(command(machine.address)),
        ]),
    );

const mendLinks: Action = (machine, scene) => mend(linksOf(machine, scene));
/** Only one fault lasts at a time. */
let endFlapping: (() => Promise<void>) | undefined;

const EFFECTS: Readonly<Record<FaultKind, Effect>> = {
  'power-loss': { ...POWER, notice: unavailable },
  'total-power-loss': { ...POWER, everywhere: true },
  'cut-network': {
    begin: neighbours(
      (address) =>
        `sudo ip neigh replace ${address} dev eth0 lladdr 02:00:00:00:00:01 nud permanent`,
    ),
    end: neighbours(() => 'sudo ip neigh flush dev eth0 nud permanent'),
    notice: unavailable,
  },
  'full-disk': {
    threatens: 'any',
    begin: script('fallocate -l 4G /var/lib/filler || cat /dev/zero >> /var/lib/filler || true'),
    end: script('rm /var/lib/filler'),
    notice: (victim) => `disk.(full|space) ${victim}`,
  },
  'stalled-disk': {
    threatens: 'any',
    begin: script('fsfreeze --freeze /var/lib'),
    end: script('fsfreeze --unfreeze /var/lib'),
    notice: (victim) => `${unavailable(victim)}|disk-hangs ${victim}`,
  },
  'lossy-link': {
    threatens: 'any',
    begin: (machine, scene) => drop(linksOf(machine, scene), LOSSY),
    end: mendLinks,
  },
  'large-packets': {
    threatens: 'any',
    async begin(machine, scene) {
      await drop(linksOf(machine, scene), LARGE_PACKETS);
      // An operation may have stopped the primary.
      await scene.sql(LARGE_RECORD).catch(() => '');
    },
    end: mendLinks,
  },
  'flapping-link': {
    threatens: 'any',
    async begin(machine, scene) {
      endFlapping = await flap(linksOf(machine, scene), FLAPPING);
    },
    async end(machine, scene) {
      await endFlapping?.();
      await mendLinks(machine, scene);
    },
  },
  'slow-disk': {
    threatens: 'any',
    begin: (machine) => limitWrites(machine, WRITES_PER_SECOND),
    end: (machine) => limitWrites(machine, null),
  },
  'lost-etcd': {
    threatens: 'any',
    begin: script(
      'systemctl kill -s STOP tenure-etcd || true; rm -rf /var/lib/tenure/etcd/*; systemctl kill -s KILL tenure-etcd || true',
    ),
  },
  // An empty directory of root, as a share leaves when it is not mounted.
  'absent-repository': {
    threatens: 'none',
    everywhere: true,
    begin: script('mount -t tmpfs -o mode=755 absent /mnt/backups'),
    end: script('umount --lazy /mnt/backups'),
    notice: () => '^(archive|backup)\\.',
  },
  // tenurectl is the child of sudo, which is the child of the shell.
  'killed-command': {
    threatens: 'none',
    everywhere: true,
    begin: script(
      `[ ! -e ${COMMAND_PID} ] || pkill -KILL -P "$(pgrep -d , -P "$(cat ${COMMAND_PID})")" || true`,
    ),
  },
};

/** Begins the fault at once. It is over when the promise resolves, which never rejects. */
export function inflict(scene: Scene, fault: Fault): Promise<void> {
  const { everywhere, threatens } = EFFECTS[fault.kind];
  const victims = everywhere ? scene.members : [scene.member(fault.on)];
  const ended = scene.failovers.expect({
    what: fault.kind,
    machines: threatens === 'none' ? [] : victims.map(({ name }) => name),
    endsLeases: threatens === 'any',
  });
  const over = play(scene, fault, victims)
    .catch((error: Error) => scene.report.violation(`the lab failed: ${error.message}`))
    .finally(ended);
  scene.fault = { victims, over };
  return over;
}

async function play(scene: Scene, fault: Fault, victims: readonly Machine[]): Promise<void> {
  const { kind, seconds } = fault;
  const { begin, end, notice } = EFFECTS[kind];
  const names = victims.map(({ name }) => name).join(', ');
  // Without a running daemon only the heartbeat's end tells, and a drained machine may be off.
  const isExempt = (kind === 'power-loss' && scene.members.length === 1) || scene.drained === names;
  scene.report.say(`${kind} on ${names}`);
  await Promise.all(victims.map((one) => begin(one, scene)));
  if (end === undefined) return;
  await Promise.all([
    pause(seconds === 'lasting' ? LASTING_MS : seconds * 1000),
    seconds === 'lasting' &&
      notice &&
      !isExempt &&
      expectNotice(scene, kind, new RegExp(notice(names))),
  ]);
  await Promise.all(victims.map((one) => end(one, scene)));
  scene.report.say(`${kind} is over`);
}

async function expectNotice(
  { receiver, report, away }: Scene,
  kind: FaultKind,
  pattern: RegExp,
): Promise<void> {
  // The message about an earlier outage can stay open for minutes, and tells nothing of a single machine.
  const earlier = away.size > 0 ? [] : receiver.open.filter((one) => one.match(OUTAGE));
  const find = (): string | undefined =>
    receiver.open.find((one) => pattern.test(one) && !earlier.includes(one));
  await waitFor('a notification', NOTIFIED_MS, find, 500).then(
    (found) => report.say(`notified: ${found}`),
    () =>
      report.violation(
        `${kind} was not notified in ${NOTIFIED_MS / 1000} s; open are: ${receiver.open.join(', ') || 'none'}`,
      ),
  );
}
