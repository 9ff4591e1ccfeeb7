/** Health checks per second that the leader's daemon answers to wrk, which shares the machine. */
import { run } from '../../../test/support/lab/run.ts';
import { sum } from '../proc.ts';
import { figure, type Row } from '../rows.ts';
import { type DaemonTurn, startOnLoopback } from './site.ts';

export const health: Row<DaemonTurn> = {
  figures: { health: figure('health checks, 8 connections, `GET /primary`', '1/s', 25_000) },
  measure: async (turn) => {
    const { cluster, primary } = await startOnLoopback(turn);
    cluster.haproxy.process.signal('SIGSTOP');
    const url = `http://127.0.0.1:${primary.restPort}/primary`;
    const wrk = (time: string) => run(['wrk', '-t1', '-c8', '-d', time, url]);
    // V8 compiles the handler during this run.
    await wrk('2s');
    const { perSecond, failures } = readWrk(await wrk('4s'));
    return { values: { health: perSecond }, details: { failures } };
  },
};

/** Failures are answers other than 2xx and 3xx, and broken connections. */
export function readWrk(text: string): { perSecond: number; failures: number } {
  const perSecond = Number(/^Requests\/sec: +([\d.]+)$/m.exec(text)?.[1]);
  if (Number.isNaN(perSecond)) throw new Error(`no Requests/sec in the output of wrk: ${text}`);
  const counts = text.match(/(?<=^ *(?:Socket errors|Non-2xx or 3xx responses):.*)\d+/gm) ?? [];
  return { perSecond, failures: sum(counts.map(Number)) };
}
