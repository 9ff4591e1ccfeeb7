/** What to tell the operator of a machine on which a command finds no etcd or no primary. */
import { messageOf } from '../../base/errors.ts';
import { exists, readIfThere } from '../../base/files.ts';
import { logCommand, serviceCommand } from '../../base/system-commands.ts';
import { recoveryFiles } from '../../machines/recovery/files.ts';
import { holdText, readHold } from '../../machines/recovery/hold.ts';
import { whyLockedOut } from '../../machines/rotation/missed.ts';
import { knownVoters, type Machine } from '../../machines/settings.ts';
import { lacksAddress } from '../../machines/system/address-wait.ts';
import { hasAddress, isListening } from '../../machines/system/own-address.ts';

const RESTORE =
  'If no database machine is left with its data, run tenurectl init --restore-from on a new one.';

const TRY_AGAIN = 'etcd may only be slow, so run this command again.';

async function wayOut(machine: Machine, missing: 'etcd' | 'primary'): Promise<string> {
  const { layout, address, cluster, name } = machine;
  const removal = await readIfThere(layout.removed);
  if (removal !== null) return removal.trim();
  const hold = await readHold(layout);
  if (hold !== null) return `${holdText(hold)}.`;
  if (await exists(recoveryFiles(layout).record))
    return `${holdText({ command: 'recover', by: name })}.`;
  if ((await lacksAddress(machine)) || !(await hasAddress(machine, address)))
    return `This machine no longer has the address ${address}. Run tenurectl member set-address or, if etcd has no quorum, tenurectl recover --address.`;
  if (missing === 'primary')
    return `Start the members that are down, and an election follows. If the members with more WAL are lost for good, run tenurectl failover --candidate NAME. ${RESTORE}`;
  if ((await whyLockedOut(machine)) !== null) return 'Run this on another machine.';
  if (!cluster.own_etcd)
    return `${TRY_AGAIN} Only if it is lost for good, follow docs/recovery/external-etcd.md.`;
  const voters = knownVoters(machine);
  const listening = await Promise.all(
    voters.map((one) => isListening(machine, one, machine.ports.etcdClient)),
  );
  const down = voters.filter((_voter, index) => !listening[index]);
  if (2 * down.length < voters.length)
    return `${TRY_AGAIN} Enough of its members run, so if this lasts, check the machines' load, disks and network, and ${logCommand('tenure-etcd')}.`;
  return `etcd is down or unreachable on ${down.join(', ')}: start the machines, or check ${serviceCommand('status', 'tenure-etcd')} there. If etcd has lost its quorum for good, run tenurectl recover on a surviving database machine. ${RESTORE}`;
}

/** Adds the way out to an error message that is about etcd or the leader. Commands wrap these errors as text. */
export async function withWayOut(machine: Machine, message: string): Promise<string> {
  const noEtcd = /etcd does not answer|\betcd: (read|no answer)/.test(message);
  const isDeadEnd = noEtcd || message.includes('has no leader');
  if (!isDeadEnd || /tenurectl recover|this command again|may still take effect/.test(message))
    return message;
  return `${message.replace(/\.$/, '')}. ${await wayOut(machine, noEtcd ? 'etcd' : 'primary')}`;
}

export async function throwWithWayOut(machine: Machine, cause: unknown): Promise<never> {
  const message = await withWayOut(machine, messageOf(cause));
  throw message === messageOf(cause) ? cause : new Error(message, { cause });
}
