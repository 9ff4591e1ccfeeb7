/** What tenure-machine reports to `doctor` and the daemons, on two database machines and a witness. The tests build on each other. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { clock } from '../../src/base/clock.ts';
import type { Report } from '../../src/health/examine.ts';
import { askHaproxy } from '../../src/machines/haproxy/socket.ts';
import { pgbouncerConnection } from '../../src/machines/pgbouncer/connection.ts';
import { readMachine } from '../../src/machines/settings.ts';
import { issue } from '../../src/machines/tls/certificates.ts';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import { etcdctl, valueOn } from '../machines/etcd/etcd-site.ts';
import { found, PORTS, siteIn, succeeded, type TestMachine } from '../machines/site.ts';
import { canMount, OWN_MOUNTS } from '../machines/small-disks.ts';
import { CHECKOUT, Lab, SCALED_TIME, waitFor } from '../support/lab/index.ts';
import { needs } from '../support/needs.ts';
import { ask, healthOn } from './machine-api.ts';
import { faultsOn, refusedLogins } from './refused-logins.ts';
import { typeOn } from './repairs.ts';

const DEADLINE_MS = 90_000;
const SOON = { timeout: DEADLINE_MS, interval: 500 };
const CHECKS = /^(services|certificates|connections|disk)/;

describe('the machines of init', { timeout: 300_000 }, () => {
  let lab: Lab;
  let [db1, db2, witness] = [] as unknown as [TestMachine, TestMachine, TestMachine];

  beforeAll(async () => {
    lab = Lab.open();
    const machine = siteIn(lab, SCALED_TIME);
    [db1, db2, witness] = [machine('db1'), machine('db2'), machine('w')];
    await found([db1, db2, witness], '--pgbouncer', '--certificate-lifetime', '1d');
  }, 400_000);
  afterAll(() => lab?.close());

  /** Waits for exactly these findings of the checks above, apart from those about the host's own disk. */
  const finds = (...expected: string[]) =>
    waitFor(`findings [${expected}]`, DEADLINE_MS, async (seen) => {
      const report = await db1.doctor();
      const findings = report.findings.filter(
        ({ id, subject }) =>
          CHECKS.test(id) && (!id.startsWith('disk') || subject?.startsWith(lab.folder)),
      );
      const labels = findings.map(({ id, member, subject }) => `${id} ${member} ${subject}`);
      seen(`${labels} ${JSON.stringify(report.unchecked)}`);
      return `${labels.sort()}` === `${expected.sort()}` && { ...report, findings };
    });

  async function startAsPrinted(machine: TestMachine, { findings }: Report): Promise<void> {
    const byCommand = new Map(findings.map((one) => [one.remedy[0]?.command, one]));
    for (const finding of byCommand.values()) await typeOn(machine, finding);
    await finds();
  }

  it('accepts short-lived certificates', async () => {
    await expect
      .poll(async () => (await finds()).passed, SOON)
      .toEqual(expect.arrayContaining(['certificates', 'services', 'connections', 'wraparound']));
  });

  it("counts the proxies' clients", async () => {
    const admin = pgbouncerConnection(
      await readMachine(db1.layout),
      { host: db1.address, port: PORTS.pgbouncer },
      'pgbouncer',
    );
    const limit = async (count: number): Promise<void> => {
      await admin.query(`SET max_client_conn = ${count}`, DEADLINE_MS);
      await waitFor('HAProxy to take the limit', DEADLINE_MS, () =>
        askHaproxy(db1.layout, [`set maxconn frontend primary ${count}`], /^$/),
      );
    };
    const client = await db1.connect(PORTS.primary);
    await limit(1);
    await finds(
      'connections.near-limit db1 PgBouncer',
      'connections.near-limit db1 HAProxy (primary)',
    );
    await limit(1000);
    await finds();
    admin.close();
    await client.end();
  });

  describe("refused logins of Tenure's roles", () => refusedLogins(() => [db1, db2]));

  it('names each stopped service', async () => {
    await db2.stop('bin/tenure', 'tenure-pgbouncer', 'haproxy', 'tenure-etcd');
    const units = ['tenure@main', 'tenure-pgbouncer', 'tenure-haproxy', 'tenure-etcd'];
    const report = await finds(...units.map((unit) => `services.stopped db2 ${unit}`));
    const others = async () =>
      (await faultsOn(db1)).flatMap(({ id }) => (id === 'services.stopped' ? [] : id));
    await expect.poll(others, SOON).toEqual(['failover.single-copy', 'failover.no-candidate']);
    await startAsPrinted(db2, report);
  });

  it("finds a witness's certificate that nothing renews", async () => {
    const { name, address, layout } = witness;
    await witness.stop('serve-machine');
    const subject = { name, address, witness: true, request: readFileSync(layout.request, 'utf8') };
    vi.spyOn(clock, 'wall').mockReturnValueOnce(new Date(Date.now() - 20 * 3_600_000));
    writeFileSync(layout.cert, await issue(db1.layout, subject, 86_400));
    await startAsPrinted(
      witness,
      await finds('services.stopped w tenure-machine', 'certificates.expiring w machine.crt'),
    );
  });

  it('reports no service of a machine that is off', async () => {
    await witness.powerOff();
    expect((await finds()).passed).not.toContain('services');
  });

  it("measures a witness's disk", needs(canMount, 'mount namespaces'), async () => {
    const { etcd, etcdData, root } = witness.layout;
    const script = `cp -a "$0" copy && mount -t tmpfs -o size=1500m,mode=0700 tmpfs "$0" && cp -a copy/. "$0" &&
      fallocate -l 1290M "$0/filler" && { "$1/tenure-etcd" "$2" & exec "$1/tenurectl" serve-machine --root "$3"; }`;
    const command = [
      'unshare',
      ...OWN_MOUNTS,
      'sh',
      '-c',
      script,
      etcdData,
      `${CHECKOUT}/bin`,
      etcd,
      root,
    ];
    const { pid } = await lab.spawn(command, { name: 'small-disk', cwd: root });
    await expect
      .poll(async () => (await finds(`disk.space w ${etcdData}`)).findings[0]?.problem, SOON)
      .toMatch(/\(etcd\) is .*files outside/);
    rmSync(`/proc/${pid}/root${etcdData}/filler`);
    await finds();
  });

  describe('when db2 dies', () => {
    const members = async () =>
      (JSON.parse(await ask(db1, '/api/db/status')) as ClusterStatus).members;
    const resilience = async () => (await healthOn(db1)).summary.resilience;
    const finding = (id: string) => async () =>
      (await healthOn(db1)).findings.find((one) => one.id === id);

    beforeAll(async () => {
      // Otherwise the test of its disk has started it.
      if (!canMount) await witness.powerOn();
    });

    it('the top line follows', async () => {
      await expect
        .poll(resilience, SOON)
        .toBe(
          'The cluster would survive the loss of any one machine, and lose no synchronous commit.',
        );
      await db2.powerOff();
      await expect.poll(resilience, SOON).toContain('would not survive the loss of db1');
    });

    it('its daemon, voter and PgBouncer are one finding', async () => {
      const found = async () => (await faultsOn(db1)).map(({ id, impact }) => ({ id, impact }));
      await expect.poll(found, SOON).toMatchObject([
        { id: 'failover.single-copy' },
        { id: 'failover.no-candidate' },
        {
          id: 'failover.member-down',
          impact: expect.stringContaining('etcd.unreachable, etcd.voter-down, poolers.unreachable'),
        },
      ]);
      await expect.poll(finding('failover.member-down'), SOON).toBeDefined();
      expect(await finding('etcd.voter-down')()).toBeUndefined();
    });

    it("doctor's etcdctl command logs in to etcd", async () => {
      const { remedy } =
        (await db1.doctor()).consequences.find(({ id }) => id === 'etcd.unreachable') ?? {};
      const command = `${remedy?.find((one) => one.command)?.command}`.replace(
        db2.address,
        db1.address,
      );
      expect((await execa('sh', ['-c', command], { all: true })).all).toContain('is healthy');
    });

    it('it is expected, although it died before the list existed', async () => {
      await expect.poll(() => valueOn(db1, '/service/shop/members/db2'), SOON).toBe('');
      await db1.stop('main.yml');
      expect(await etcdctl(db1, 'del', '/service/shop/tenure/expected')).toBe('1');
      await db1.start('main.yml');
      await expect.poll(members, SOON).toMatchObject([
        { name: 'db1', role: 'primary', state: 'running' },
        { name: 'db2', role: 'unknown', host: db2.address, health: { healthy: false } },
      ]);
    });

    it('the witness silences the finding, and member remove clears it', async () => {
      const silence = 'silence add failover.member-down -m db2 --for 1h --reason'.split(' ');
      succeeded(await witness.tenurectl(['-c', witness.layout.machine, ...silence, 'new disk']));
      await expect.poll(finding('failover.member-down'), SOON).toMatchObject({
        silenced: { reason: 'new disk' },
        remedy: expect.arrayContaining([
          expect.objectContaining({ command: 'sudo tenurectl member remove db2' }),
        ]),
      });
      succeeded(await db1.run('member', 'remove', 'db2', '--force'));
      await expect.poll(finding('failover.member-down'), SOON).toBeUndefined();
      await expect.poll(finding('etcd.voter-down'), SOON).toBeUndefined();
      expect(await members()).toHaveLength(1);
    });
  });
});
