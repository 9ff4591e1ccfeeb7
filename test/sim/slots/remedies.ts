/** Asks the real checks of `doctor` for their remedies, to see that none drops a slot that is in use. */
import { checkSlots } from '../../../src/health/checks/slots.ts';
import { factsWith, known } from '../../ctl/doctor/facts.ts';
import type { Machine } from '../world.ts';
import { DATABASE, isActive, isUsableOn, slotsOn } from './slot.ts';

function statusOf(machine: Machine) {
  const slots = [...slotsOn(machine)].map(([name, slot]) => ({
    name,
    type: 'logical' as const,
    active: isActive(machine, slot),
    retainedBytes: machine.disk.wal.end - (slot.confirmedLsn ?? 0),
    lost: slot.lost,
  }));
  return { server: { slots } };
}

function diagnosticsOf(machine: Machine) {
  const slots = [...slotsOn(machine)].map(([name, slot]) => ({
    name,
    database: DATABASE,
    plugin: slot.plugin,
    usable: isUsableOn(machine, slot),
    managed: slot.mark !== null,
    ...{ failover: false, synced: false, beyondWal: false, forkFile: null },
  }));
  const { inRecovery } = machine.server;
  return {
    policy: { logicalSlots: [], keepsConsumerSlots: true },
    logicalSlots: known({ inRecovery, slots, awaited: [], refusedLogins: [] }),
  };
}

/** Whether a remedy has a command that drops the primary's slot without a condition. */
export function offersToDrop(primary: Machine, name: string): boolean {
  const facts = factsWith({ primary: statusOf(primary), n1: diagnosticsOf(primary) });
  const drop = `SELECT pg_drop_replication_slot('${name}')"`;
  return [...checkSlots(facts)]
    .flatMap((result) => ('remedy' in result ? result.remedy : []))
    .some(({ command }) => command?.includes(drop));
}
