/** Collects the facts of `tenurectl doctor` about a rotation. */

import type { RotationFacts } from '../../health/facts.ts';
import { withCluster } from '../cluster.ts';
import { inspectPasswords } from '../postgres/role-passwords.ts';
import type { Registry } from '../registry.ts';
import type { Machine } from '../settings.ts';
import { rejoinAdvice, whyLockedOut } from './missed.ts';
import { COMMANDS, unfinished } from './record.ts';
import { isPrepared } from './registry-changes.ts';

const lockedOut = (name: string) => ({ name, remedy: rejoinAdvice(name) });

/** All that a machine knows of a rotation that it has missed. */
export function ownLockout({ name }: Machine): RotationFacts {
  return { open: false, unfinished: null, lockedOut: [lockedOut(name)] };
}

export function rotationIn(registry: Registry, machine: Machine): RotationFacts {
  const authority = registry.rotation?.authority;
  const mode = unfinished(registry.rotation);
  const open = authority?.phase === 'open';
  const left =
    authority && !open && machine.cluster.own_etcd
      ? registry.machines.filter((one) => !isPrepared(one, authority))
      : [];
  return {
    open,
    unfinished: mode && COMMANDS[mode],
    lockedOut: left.map(({ name }) => lockedOut(name)),
  };
}

export async function inspectRotation(machine: Machine): Promise<RotationFacts> {
  try {
    const { registry } = await withCluster(machine.layout, (cluster) => cluster.read());
    return { ...rotationIn(registry, machine), passwords: await inspectPasswords(machine) };
  } catch (error) {
    if ((await whyLockedOut(machine)) === null) throw error;
    return ownLockout(machine);
  }
}
