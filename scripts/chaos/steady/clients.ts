/** The light clients of a steady run. Each machine's HAProxy and PgBouncer get one writer, and a login every few seconds. */
import { messageOf } from '../../../src/base/errors.ts';
import { PORTS, type TestMachine } from '../../../test/machines/site.ts';
import { ClientLoop } from '../../../test/support/lab/client-loop.ts';
import { disconnect } from '../../../test/support/lab/postgres.ts';
import type { Acknowledgement } from '../history.ts';
import { writeRows } from '../rows.ts';
import type { RouteFailure } from './verdict.ts';

const WRITE_EVERY_MS = 300;
const LOGIN_EVERY_MS = 5000;

/** Each group of clients numbers its rows from the start, and so needs a name of its own. */
let groups = 0;

export class Clients {
  readonly #group = ++groups;
  readonly acknowledged: Acknowledgement[] = [];
  readonly failures: RouteFailure[] = [];
  logins = 0;
  readonly #machines: readonly TestMachine[];
  readonly #loops: readonly { stop(): Promise<void> }[];

  /** Starts them. */
  constructor(machines: readonly TestMachine[]) {
    this.#machines = machines;
    this.#loops = machines.flatMap((machine) =>
      [PORTS.primary, PORTS.pgbouncer].flatMap((port) => this.#start(machine, port)),
    );
  }

  async stop(): Promise<void> {
    await Promise.all(this.#loops.map((loop) => loop.stop()));
  }

  #start(machine: TestMachine, port: number): { stop(): Promise<void> }[] {
    const route = `${machine.name}'s ${port === PORTS.primary ? 'HAProxy' : 'PgBouncer'}`;
    const fail = (what: RouteFailure['what'], error: unknown): void => {
      this.failures.push({ route, what, error: messageOf(error), at: performance.now() });
    };
    const open = () =>
      machine.connect(port).catch((error: unknown) => {
        fail('a login failed', error);
        throw error;
      });
    const writer = writeRows(
      {
        name: `${route} ${this.#group}`,
        open,
        pooled: true,
        everyMs: WRITE_EVERY_MS,
        retryMs: WRITE_EVERY_MS,
      },
      (server) => this.#machines.find(({ address }) => server.startsWith(address))?.name ?? server,
      (write) => this.acknowledged.push(write),
      (error) => fail('a statement failed', error),
    );
    const pace = { everyMs: LOGIN_EVERY_MS, retryMs: LOGIN_EVERY_MS };
    const logins = new ClientLoop({ open: () => null, close: () => {}, ...pace }, async () => {
      disconnect(await open());
      this.logins += 1;
    });
    return [writer, logins];
  }
}
