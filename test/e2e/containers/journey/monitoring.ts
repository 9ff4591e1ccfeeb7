/** Planned maintenance sends no message. A fault shows in every view, and its printed remedy works under sudo. */
import type pg from 'pg';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../support/lab/index.ts';
import { psql } from '../cluster-checks.ts';
import type { Machine } from '../machines.ts';
import { loginAt } from '../tutorial.ts';
import { ctl, db, leadFromDb1, machines, PATIENTLY, tutorial } from './cluster.ts';
import { HealthViews } from './health-views.ts';
import { types } from './part.ts';

async function openSessions(machine: Machine, count: number): Promise<void> {
  const login = { ...(await loginAt(machine)), port: 5432 };
  const clients: pg.Client[] = [];
  onTestFinished(async () => {
    await Promise.allSettled(clients.map((one) => one.end()));
  });
  while (clients.length < count) clients.push(await connect(login));
}

export function monitoring(): void {
  const views = new HealthViews(machines);
  afterAll(async () => {
    await db(1).type('sudo tenurectl secret remove notify-webhook');
    await views.close();
  });

  types('security', 'Roles and tokens');
  types('monitoring', 'Silencing a finding', 'Prometheus and Grafana');
  types('doctor', 'Running the checks');

  it('Notifications', async () => {
    await views.logIn(tutorial.values.viewer ?? '');
    await views.healthy();
    const url = await views.listen();
    await tutorial.follow('Notifications', 'monitoring', (line) =>
      line.replace(/notify-webhook$/, `$& <<< ${url}`),
    );
    expect(views.messages.map(({ event }) => event)).toContain('test');
  });

  it('Moving the primary', async () => {
    await tutorial.follow('Moving the primary', 'operations');
    await leadFromDb1();
  });

  it('Draining a machine', async () => {
    await tutorial.follow('Draining a machine', 'operations', async (line) => {
      if (!line.includes('undrain')) return line;
      await db(2).shutDown();
      await views.page.getByRole('status').filter({ hasText: 'Planned maintenance' }).waitFor();
      await expect
        .poll(async () => (await views.status()).health, PATIENTLY)
        .toMatchObject({ level: 'maintenance', summary: { survivesMachineLoss: false } });
      await db(2).powerOn();
      return line;
    });
  });

  it('the switchovers, the drain and the reboot have sent no message', async () => {
    await views.healthy();
    expect((await views.status()).health.summary).toMatchObject({
      survivesMachineLoss: true,
      restorableUntil: expect.any(String),
    });
    expect(views.messages.filter(({ event }) => event !== 'test')).toEqual([]);
  });

  it('every view shows stopped services, too many sessions and a pause, until their remedies are typed', async () => {
    await openSessions(db(3), 0.85 * Number(await psql(db(3), 'SHOW max_connections')));
    await db(1).run('sudo systemctl stop tenure-pgbouncer');
    await db(2).run('sudo systemctl stop tenure-machine');
    await ctl(3, 'pause');
    const names = [
      'connections.near-limit on db3',
      'services.stopped on db1',
      'services.stopped on db2',
      'failover.paused',
    ];
    for (const finding of await views.show(...names)) await views.repair(finding);
    await views.clear(...names);
    await views.healthy();
  });
}
