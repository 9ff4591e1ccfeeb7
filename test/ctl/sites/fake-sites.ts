/** Two clusters of the same scope in separate in-memory stores. Site a starts as the primary site. */

import { RealClock } from '../../../src/base/clock.ts';
import type { ClusterView } from '../../../src/core/model/model.ts';
import type { State } from '../../../src/peers/member-status.ts';
import type { Session } from '../../../src/procedures/session.ts';
import type { SlotStatus } from '../../../src/protocol/cluster-status.ts';
import { diagnostics, factsWith } from '../doctor/facts.ts';
import { Scene } from '../scene.ts';

export const END = 0x5000_00a0;

export const primary = (timeline = 2): State => ({
  role: 'primary',
  state: 'running',
  timeline,
  xlog: { location: END },
});

export const standby = (role: string, replayed = END, timeline = 2): State => ({
  role,
  state: 'running',
  timeline,
  replication_state: 'streaming',
  xlog: { replayed_location: replayed },
});

export class FakeSite extends Scene {
  leader: State | Error = standby('standby_leader');
  replica: State | Error = standby('replica');
  /** Laid over what the store returns. */
  view: Partial<ClusterView> = {};
  diagnostics = diagnostics;
  slots: SlotStatus[] | null = [];
  /** Wraps each write of /config. */
  onWrite = (write: () => Promise<boolean>): Promise<boolean> => write();

  static async create(prefix: string, subnet: number): Promise<FakeSite> {
    const site = new FakeSite();
    await site.put('initialize', '7000000000000000001');
    await site.put('config', '{"ttl":30}');
    await site.put('leader', `${prefix}1`);
    for (const number of [1, 2])
      await site.change(`members/${prefix}${number}`, {
        conn_url: `postgres://10.0.${subnet}.${number}:5432/postgres`,
        api_url: `http://10.0.${subnet}.${number}:8008/patroni`,
        role: 'replica',
        state: 'running',
        tenure: { version: '1.0.0', standby_cluster: false },
      });
    site.reply = (name, request) => {
      const state = name.endsWith('1') ? site.leader : site.replica;
      if (state instanceof Error) return state;
      const { status } = factsWith({ primary: { name, server: { slots: site.slots } } });
      if (request.includes('api/db/status') && status.known)
        return { text: JSON.stringify({ ...status.value, scope: 'bench', source: name }) };
      const body = request === 'GET patroni' ? state : site.diagnostics(name);
      return {
        text: JSON.stringify({ ...body, scope: 'bench', patroni: { name, scope: 'bench' } }),
      };
    };
    return site;
  }

  override get session(): Session {
    const { store, ...session } = super.session;
    const wrapped: Partial<Session['store']> = {
      read: async () => ({ ...(await store.read()), ...this.view }),
      replaceConfig: (...args) => this.onWrite(() => store.replaceConfig(...args)),
    };
    return { ...session, clock: new RealClock(), store: { ...store, ...wrapped } };
  }

  async section(): Promise<unknown> {
    return JSON.parse((await this.value('config')) ?? '').standby_cluster;
  }

  shutDownAt(floorLsn: number | null, timeline = 2): void {
    this.leader = standby('standby_leader');
    this.view = { demotion: { leader: 'a1', floorLsn, timeline, candidate: null, modRevision: 1 } };
  }

  promotedAt(switchLsn: number): void {
    this.leader = primary(3);
    this.view = { history: [{ timeline: 2, switchLsn, reason: '' }] };
  }
}

export type Stage = 'start' | 'demoted' | 'moved';

export async function twoSites(stage: Stage): Promise<readonly [a: FakeSite, b: FakeSite]> {
  const [a, b] = [await FakeSite.create('a', 1), await FakeSite.create('b', 2)];
  if (stage === 'start') a.leader = primary();
  else {
    await a.change('config', { standby_cluster: { host: 'b' } });
    a.shutDownAt(END);
  }
  if (stage === 'moved') {
    b.promotedAt(END);
    a.leader = standby('standby_leader', END + 100, 3);
  } else await b.change('config', { standby_cluster: { host: 'a' } });
  return [a, b];
}
