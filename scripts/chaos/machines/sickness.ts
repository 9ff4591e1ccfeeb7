/** Makes a machine slow or half-broken, and checks what that costs the clients. */
import { asRoot } from '../../../test/e2e/containers/cluster-checks.ts';
import type { Machine } from '../../../test/e2e/containers/machines.ts';
import { filter, type Links } from '../../../test/support/lab/packet-filter.ts';
import { longestGap } from '../../../test/support/lab/writer.ts';
import { watchCopies } from '../copies.ts';
import type { Acknowledgement } from '../history.ts';
import { longOutage, soleCopies } from '../sickness.ts';
import type { Scene } from './scene.ts';

const restore = (input: string): string =>
  `printf '%s' '${input}' | sudo iptables-restore --wait --noflush`;

/** The links between a machine and the other members, which an operation may switch off meanwhile. */
export function linksOf(machine: Machine, { members }: Scene): Links {
  return {
    machine: { address: machine.address, restore: (input) => machine.run(restore(input)) },
    peers: members
      .filter((peer) => peer !== machine)
      .map((peer) => ({ address: peer.address, restore: (input) => peer.type(restore(input)) })),
  };
}

export async function mend({ machine, peers }: Links): Promise<void> {
  await Promise.all([machine, ...peers].map((one) => filter(one, ['-F'])));
}

/**
 * Limits the writes to the machine's own disk. In its cgroup namespace, the root of blkio is the container's cgroup.
 * A host without cgroups of version 1 leaves the limit to the machine's systemd.
 * @param perSecond null: no limit
 */
export function limitWrites(machine: Machine, perSecond: number | null): Promise<string> {
  const property = perSecond === null ? '' : `/var/lib ${perSecond}`;
  return machine.run(
    asRoot(`mkdir -p /run/blkio
      if mountpoint -q /run/blkio || mount -t cgroup -o blkio blkio /run/blkio 2> /dev/null; then
        echo "$(mountpoint --fs-devno /var/lib) ${perSecond ?? 0}" > /run/blkio/blkio.throttle.write_iops_device
      else
        systemctl set-property --runtime system.slice "IOWriteIOPSMax=${property}"
      fi`),
  );
}

/** Reports a violation if, while `fault` lasts, commits stop for too long or only the sick machine has one. */
export async function checkSickness(
  { clients, members, report }: Scene,
  sick: Machine,
  fault: () => Promise<void>,
): Promise<void> {
  const writes: Acknowledgement[] = [];
  const others = members.filter((one) => one !== sick);
  const copies = watchCopies(
    sick.name,
    others.map(
      ({ address }) =>
        () =>
          clients.open(address, 5432),
    ),
  );
  const from = performance.now();
  clients.onWrite = (write) => writes.push(write);
  await fault();
  clients.onWrite = undefined;
  const proxied = writes.filter(({ writer }) => !writer.endsWith(':5432')).map(({ at }) => at);
  const { ms } = longestGap([from, ...proxied], from, performance.now());
  report.say(`the longest time without a commit was ${Math.round(ms)} ms`);
  for (const violation of [longOutage(ms), soleCopies(await copies(writes))])
    if (violation) report.violation(violation);
}
