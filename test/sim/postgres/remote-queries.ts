/** A question to another node's server: there, an answer, and back, on a new connection. */
import type { Clock } from '../../../src/base/clock.ts';
import { sharedUntil } from '../../../src/core/model/history.ts';
import type { Upstream, UpstreamFacts, WalPoint } from '../../../src/core/model/model.ts';
import { slotName } from '../../../src/core/model/names.ts';
import { PostgresError } from '../../../src/postgres/postgres.ts';
import type { DaemonProcess } from '../process.ts';
import type { World } from '../world.ts';
import { createSlot, hasWal } from './recycling.ts';

export interface Asking {
  readonly world: World;
  /** Who asks. */
  readonly name: string;
  readonly process: DaemonProcess;
  readonly clock: Clock;
}

export interface Question {
  /** Whether it has the WAL from there on, if it is a primary, bytes. */
  readonly walAt?: number | undefined;
  /** Where the WAL of whoever asks ends: whether it has the same, if it is a primary. */
  readonly walEnd?: WalPoint | undefined;
  /** The slot of whoever asks is made, unless it is there. */
  readonly createsSlot?: boolean;
}

/** @throws PostgresError it refuses, or no answer in time */
export function askServer(
  { world, name, process, clock }: Asking,
  upstream: Upstream,
  timeoutMs: number,
  { walAt, walEnd, createsSlot = false }: Question = {},
): Promise<UpstreamFacts> {
  const { network, machine } = world;
  return new Promise((resolve, reject) => {
    const cancel = clock.after(timeoutMs, () =>
      reject(new PostgresError(`${upstream.name}: no answer in ${Math.round(timeoutMs)} ms`)),
    );
    const answer = (call: () => void): void =>
      network.send(upstream.host, name, () =>
        process.deliver(() => {
          cancel();
          call();
        }),
      );
    network.send(name, upstream.host, () => {
      const other = machine(upstream.host);
      // A machine that is away, or a postmaster that hears nothing, gives no answer at all.
      if (other === null || !other.up || other.frozen || other.server.deaf) return;
      if (!network.carriesWal(upstream.host, name)) return;
      if (!other.server.accepts) {
        answer(() => reject(new PostgresError(`${upstream.name}: connection refused`)));
        return;
      }
      other.server.replication.advance();
      const { disk, server } = other;
      if (createsSlot) createSlot(other, slotName(name));
      const { timeline, end: lsn } = disk.wal;
      const facts: UpstreamFacts = {
        name: upstream.name,
        systemIdentifier: disk.systemIdentifier,
        timeline,
        lsn,
        history: disk.histories.get(timeline)?.entries ?? [],
        inRecovery: server.inRecovery,
        ...(walAt !== undefined && server.serves && { hasWal: hasWal(other, walAt) }),
      };
      const same =
        walEnd === undefined || !server.serves
          ? null
          : sameWal(world, name, { ...facts, name: upstream.host }, walEnd);
      answer(() => resolve(same === null ? facts : { ...facts, sameWal: same }));
    });
  });
}

/** Null: there is nothing to compare, or no longer. */
function sameWal(
  world: World,
  name: string,
  facts: UpstreamFacts,
  walEnd: WalPoint,
): boolean | null {
  const [own, other] = [world.machine(name), world.machine(facts.name)];
  const shared = sharedUntil(walEnd.timeline, facts);
  if (own === null || other === null || shared === null) return null;
  const end = Math.min(walEnd.lsn, shared);
  if (end > facts.lsn) return false;
  const last = own.disk.wal.records.findLast((record) => record.end <= end);
  if (last === undefined || !hasWal(other, last.start)) return null;
  return other.disk.wal.holds(last);
}
