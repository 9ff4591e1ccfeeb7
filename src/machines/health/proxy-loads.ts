import { clock, within } from '../../base/clock.ts';
import type { PoolerConsole } from '../../postgres/sql/pooler-console.ts';
import type { ProxyLoad } from '../../protocol/machine-services.ts';
import { askHaproxy } from '../haproxy/socket.ts';
import { isPgBouncerOn, pgbouncerConsole } from '../pgbouncer/connection.ts';
import type { Machine } from '../settings.ts';

const ANSWER_MS = 1000;
const FRONTENDS = 'show stat -1 1 -1';

export class ProxyLoads {
  readonly #machine: Machine;
  /** Stays open, since a login costs more than the queries. */
  readonly #console: PoolerConsole;

  constructor(machine: Machine) {
    this.#machine = machine;
    this.#console = pgbouncerConsole(machine, machine.address, ANSWER_MS);
  }

  /** Leaves out a proxy that does not answer. */
  async read(): Promise<ProxyLoad[]> {
    if (this.#machine.witness) return [];
    const loads = [this.#haproxy(), this.#pgbouncer()].map((one) => one.catch(() => []));
    return (await Promise.all(loads)).flat().filter(({ used, max }) => used >= 0 && max > 0);
  }

  close(): void {
    this.#console.close();
  }

  async #haproxy(): Promise<ProxyLoad[]> {
    const { layout } = this.#machine;
    const lines = await within(
      clock,
      ANSWER_MS,
      'HAProxy',
      askHaproxy(layout, [FRONTENDS, 'show info']),
    );
    const load = (section: string, used?: string, max?: string): ProxyLoad => ({
      service: 'haproxy',
      section,
      file: layout.haproxy,
      used: Number(used),
      max: Number(max),
    });
    const info = (name: string): string | undefined =>
      lines.find((line) => line.startsWith(`${name}:`))?.split(':')[1];
    return lines
      .map((line) => line.split(','))
      .filter(([, kind]) => kind === 'FRONTEND')
      .map(([name = '', , , , current, , limit]) => load(name, current, limit))
      .concat(load('global', info('CurrConns'), info('Maxconn')));
  }

  async #pgbouncer(): Promise<ProxyLoad[]> {
    const { layout } = this.#machine;
    if (!isPgBouncerOn(layout)) return [];
    const lists = await this.#console.show('LISTS');
    const used = Number(lists.find(({ list }) => list === 'used_clients')?.items);
    const max = Number((await this.#console.config()).max_client_conn);
    return [{ service: 'pgbouncer', section: null, file: layout.pgbouncer, used, max }];
  }
}
