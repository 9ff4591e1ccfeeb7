/** deploy/systemd with a real systemd: start, reload, crash, stop; and Debian's own service beside it. */
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { waitFor } from '../../support/lab/index.ts';
import { printStepTimes } from './cluster-checks.ts';
import { answers, configure, createMachine, says } from './hardened-unit.ts';
import type { Machine } from './machines.ts';

const A = 5432;
const B = 5433;
const C = 5434;

printStepTimes();

describe('tenure@.service, hardened', () => {
  let machine: Machine;

  beforeAll(async () => {
    machine = await createMachine();
    await machine.powerOn();
    await machine.run('systemd-tmpfiles --create');
    await machine.run('systemd-run --unit=etcd-test --collect etcd --data-dir=/run/etcd');
    await configure(machine, 'a', A);
    await configure(machine, 'b', B);
    await machine.run('systemctl start tenure@a');
    await answers(machine, A, '/primary');
    await machine.run('systemctl start tenure@b');
    await answers(machine, B, '/replica');
  });
  afterAll(async () => {
    await machine?.remove();
  });
  afterEach(async ({ task }) => {
    if (task.result?.state !== 'fail') return;
    const { output } = await machine.type('journalctl --no-pager | tail -n 150');
    process.stderr.write(`${output}\n`);
  });

  const postmaster = (name: string) =>
    machine.run(`head -1 /var/lib/postgresql/${name}/postmaster.pid`);
  const shown = (name: string, property: string) =>
    machine.run(`systemctl show --value -p ${property} tenure@${name}`);

  it('is a correct unit', async () => {
    expect(await machine.run('systemd-analyze verify tenure@a.service 2>&1')).toBe('');
  });

  it('keeps the OOM killer from the daemon and the postmaster, not from a session', async () => {
    const pid = await postmaster('a');
    // Not even root may lower it everywhere; then systemd goes on without.
    const may = await machine.type('echo -900 > /proc/self/oom_score_adj');
    const kept = may.code === 0 ? '-900' : '0';
    expect(await machine.run(`cat /proc/${pid}/oom_score_adj`)).toBe(kept);
    expect(await machine.run(`cat /proc/${await shown('a', 'MainPID')}/oom_score_adj`)).toBe(kept);
    const own = 'psql -p 5432 -Atc "SELECT pg_read_file(\'/proc/self/oom_score_adj\')"';
    expect(
      await machine.run(`setpriv --reuid=postgres --regid=postgres --init-groups ${own}`),
    ).toBe('0');
  });

  it('reads its configuration again at a reload', async () => {
    await configure(machine, 'a', A, { tags: { rack: 'west' } });
    await machine.run('systemctl reload tenure@a');
    await says(machine, 'tenure@a', 'reloading the local configuration');
  });

  it('starts a daemon again that was killed, which finds its PostgreSQL', async () => {
    const before = await postmaster('a');
    await machine.run('systemctl kill --signal=KILL --kill-whom=main tenure@a');
    await waitFor('the restart', 30_000, async () => (await shown('a', 'NRestarts')) === '1');
    await answers(machine, A, '/primary');
    expect(await postmaster('a')).toBe(before);
  });

  it('hands the lease over when it is stopped, and stops PostgreSQL', async () => {
    await machine.run('systemctl stop tenure@a');
    expect(await shown('a', 'Result')).toBe('success');
    await says(machine, 'tenure@a', 'released the lease; b has received all WAL');
    await answers(machine, B, '/primary');
    expect((await machine.type('test -e /var/lib/postgresql/a/postmaster.pid')).code).toBe(1);
    await machine.run('systemctl start tenure@a');
    await answers(machine, A, '/replica');
  });

  it('names Debian’s service that has our port, or started our PostgreSQL', async () => {
    await machine.run(`pg_createcluster 17 main -p ${C} && systemctl start postgresql@17-main`);
    await configure(machine, 'c', C);
    await machine.run('systemctl start tenure@c');
    await says(
      machine,
      'tenure@c',
      `port ${C} is taken by the PostgreSQL in /var/lib/postgresql/17/main`,
    );
    await says(machine, 'tenure@c', 'systemctl disable --now postgresql@17-main');
    await machine.run('systemctl stop tenure@c');

    const place = { data_dir: '/var/lib/postgresql/17/main', listen: `127.0.0.1:${C}` };
    const authentication = {
      superuser: { username: 'postgres', password: 'geheim' },
      replication: { username: 'replicator', password: 'geheim' },
    };
    await configure(machine, 'd', C, { postgresql: { ...place, authentication } });
    await machine.run('systemctl start tenure@d');
    await says(machine, 'tenure@d', 'was started by the service postgresql@17-main');
    await machine.run('systemctl stop tenure@d');
  });
});
