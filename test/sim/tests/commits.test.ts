/** Commits that wait for a standby are looked at again by a timer, which is gone with its machine. */
import { expect, it } from 'vitest';
import { Commits } from '../postgres/commits.ts';
import type { Replication } from '../postgres/replication.ts';
import { Wal } from '../postgres/wal.ts';
import type { Machine, World } from '../world.ts';

it('are acknowledged after a crash of the machine as before', () => {
  let due: (() => void)[] = [];
  const later = (_ms: number, call: () => void): (() => void) => {
    due.push(call);
    return () => undefined;
  };
  const acknowledged: (number | null)[] = [];
  const witness = {
    acknowledged: (_by: Machine, { write }: { readonly write: number | null }) =>
      acknowledged.push(write),
  };
  const commits = new Commits({
    world: { scheduler: { now: 0 }, witness } as unknown as World,
    machine: () => ({ later }) as unknown as Machine,
    followers: () => [{ name: 'n2', confirmed: () => 1e9 } as unknown as Replication],
    acknowledges: () => true,
  });
  commits.reload('n2');
  const wal = new Wal();
  commits.written(wal.append(1, 100, 1, 0));
  due = [];
  commits.cancel();
  commits.written(wal.append(1, 100, 2, 0));
  for (const call of due) call();
  expect(acknowledged).toEqual([2]);
});
