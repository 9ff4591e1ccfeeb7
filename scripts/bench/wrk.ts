/** The generator of HTTP requests, `wrk`: one request under way on each connection. */
import { run } from '../../test/support/lab/run.ts';

export interface WrkOptions {
  readonly url: string;
  readonly connections: number;
  readonly seconds: number;
}

export interface WrkResult {
  readonly perSecond: number;
  /** Answers other than 2xx and 3xx, and broken connections. */
  readonly failures: number;
}

/** @throws NotWrk for a text that is not wrk's; Error when it cannot be run */
export async function askWithWrk({ url, connections, seconds }: WrkOptions): Promise<WrkResult> {
  const command = ['wrk', '-t1', `-c${connections}`, `-d${seconds}s`, url];
  return readWrk(await run(command, { deadlineMs: (seconds + 20) * 1000 }));
}

export class NotWrk extends Error {
  override readonly name = 'NotWrk';
}

/** What wrk prints. @throws NotWrk */
export function readWrk(text: string): WrkResult {
  const perSecond = Number(/^Requests\/sec: +([\d.]+)$/m.exec(text)?.[1] ?? Number.NaN);
  if (!Number.isFinite(perSecond))
    throw new NotWrk(`no Requests/sec in the output of wrk: ${text}`);
  const refused = Number(/^ *Non-2xx or 3xx responses: (\d+)$/m.exec(text)?.[1] ?? 0);
  const broken = /^ *Socket errors: (.*)$/m.exec(text)?.[1] ?? '';
  const errors = [...broken.matchAll(/\d+/g)].reduce((sum, [count]) => sum + Number(count), 0);
  return { perSecond, failures: refused + errors };
}
