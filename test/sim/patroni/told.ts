/** What a Patroni member publishes in its member key and over REST. */
import { slotName } from '../../../src/core/model/names.ts';
import type { Machine } from '../world.ts';
import type { View } from './view.ts';

export interface Known {
  readonly machine: Machine;
  readonly paused: boolean;
  /** The checkpoint after its promotion. */
  readonly checkpointDone: boolean;
}

const VERSION = '4.1.4';

function stateOf({ server }: Machine): string {
  if (server.state === 'standby' || server.serves) return 'running';
  return server.alive ? 'starting' : 'stopped';
}

export function memberRecord({
  machine,
  paused,
  checkpointDone,
}: Known): Readonly<Record<string, unknown>> {
  const { server, disk, name } = machine;
  const state = stateOf(machine);
  return {
    conn_url: `postgres://${name}:5432/postgres`,
    api_url: `http://${name}:8008/patroni`,
    state,
    role: server.serves ? 'primary' : 'replica',
    version: VERSION,
    ...(state === 'running' && { xlog_location: disk.wal.end, timeline: disk.wal.timeline }),
    ...(server.inRecovery && server.replication.streaming && { replication_state: 'streaming' }),
    ...(!checkpointDone && server.serves && { checkpoint_after_promote: false }),
    ...(paused && { pause: true }),
  };
}

/** The body of `GET /patroni`. */
export function body({ machine, paused }: Omit<Known, 'checkpointDone'>): string {
  const { server, disk, name } = machine;
  server.replication.advance();
  const { end, timeline } = disk.wal;
  const state = stateOf(machine);
  const xlog = server.serves
    ? { location: end }
    : { received_location: server.replication.received ?? 0, replayed_location: end };
  return JSON.stringify({
    state,
    role: server.serves ? 'primary' : 'replica',
    ...(state === 'running' && { server_version: 150_020, xlog, timeline }),
    ...(server.inRecovery && server.replication.streaming && { replication_state: 'streaming' }),
    ...(paused && { pause: true }),
    database_system_identifier: disk.systemIdentifier,
    patroni: { version: VERSION, scope: 'demo', name },
  });
}

/** `/status`; `kept`: slots of members that were there of late. */
export function statusOf(
  { disk, name }: Machine,
  { slots, retainSlots }: Pick<View, 'slots' | 'retainSlots'>,
  kept: readonly string[],
): object {
  return {
    optime: disk.wal.end,
    slots: { ...slots, ...Object.fromEntries(disk.slots), [slotName(name)]: disk.wal.end },
    retain_slots: [...new Set([...retainSlots, ...kept])].sort(),
  };
}

/** `/history`; null: it need not be written. */
export function historyRows(
  { disk, name }: Machine,
  recorded: number,
  at: string,
): readonly unknown[] | null {
  const { timeline } = disk.wal;
  const entries = disk.histories.get(timeline)?.entries ?? [];
  if (recorded === timeline || (entries.length === 0 && recorded === 0)) return null;
  const rows = entries.map((one) => [one.timeline, one.switchLsn, one.reason]);
  const last = rows.pop();
  return last === undefined ? [] : [...rows, [...last, at, name]];
}
