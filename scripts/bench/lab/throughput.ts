/** pgbench on the primary of a cluster in quorum mode, and what the leader's daemon uses meanwhile. */
import { pause } from '../../../test/support/lab/index.ts';
import { secondsOf } from '../outage.ts';
import { usage } from '../proc.ts';
import { figure, type Row } from '../rows.ts';
import { pgbenchRate } from './pgbench.ts';
import { type DaemonTurn, startOnLoopback } from './site.ts';

const SECONDS = 12;

export const throughput: Row<DaemonTurn> = {
  figures: {
    throughput: figure("pgbench's transactions in quorum mode", '1/s'),
    busy: figure("… CPU of the leader's daemon", '%'),
    idle: figure('… and afterwards, without clients', '%'),
  },
  measure: async (turn) => {
    const { primary } = await startOnLoopback(turn, { mode: 'takeover' });
    const cpuDuring = async (work: () => Promise<unknown>): Promise<number> => {
      const used = (): number => usage(Number(primary.daemon?.pid)).cpuSeconds;
      const before = used();
      const seconds = await secondsOf(work);
      return (100 * (used() - before)) / seconds;
    };
    let rate = 0;
    const busy = await cpuDuring(async () => {
      rate = await pgbenchRate(primary, SECONDS);
    });
    const idle = await cpuDuring(() => pause((SECONDS * 1000) / 2));
    return { values: { throughput: rate, busy, idle } };
  },
};
