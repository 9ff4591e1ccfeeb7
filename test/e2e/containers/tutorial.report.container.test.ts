/** `tenurectl report` under sudo, with the logs in systemd's journal. The tests build on each other. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { occurrences, QUERY, SECRET, STATEMENTS } from '../../ctl/report/reports.ts';
import { eventually } from './cluster-checks.ts';
import { Machines } from './machines.ts';
import { Tutorial } from './tutorial.ts';

const machines = new Machines('198.18.27.');
const tutorial = new Tutorial(machines);
const db = (number: number) => machines.get(`db${number}`);
const report = (options = '') =>
  db(2).run(`rm -f r.tar.gz; sudo tenurectl report -o r.tar.gz ${options}`);
const read = (files: string) => db(2).run(`tar -xzOf r.tar.gz --wildcards '*/${files}'`);

describe('the report on systemd machines', { timeout: 300_000 }, () => {
  beforeAll(async () => {
    await machines.boot(3);
    await tutorial.install();
    await tutorial.follow('Start the first machine');
    // A busy host must not move the primary.
    await db(1).run(
      'sudo tenurectl edit-config --force -s tenure.takeover_after=10s -s tenure.standby_timeout=20s -s tenure.hang_timeout=60s',
    );
    await tutorial.follow('Join the other machines');
  }, 900_000);
  afterAll(() => machines.remove());

  it('is as in the manual', () => tutorial.follow('Reporting a fault', 'troubleshooting'));

  it("has every machine's journal, which postgres cannot read, without secrets or query text", async () => {
    const script = btoa(['SET log_statement = "all"', ...STATEMENTS].join(';\n'));
    await db(1).type(`base64 -d <<< ${script} | sudo -iu postgres psql > /dev/null`);
    await eventually(db(1), 'sudo journalctl -u tenure@main', new RegExp(`${SECRET}-subscription`));
    await db(1).run('! sudo -u postgres journalctl -q -u tenure@main | grep .');
    const passwords = await db(1).run("sudo grep -oE '[0-9a-f]{48}' /etc/tenure/passwords.yml");
    const secrets = [SECRET, ...passwords.split('\n')];
    await report('--strict');
    expect(await db(2).run('stat -c %U:%a r.tar.gz')).toBe('dba:600');
    expect(await read('db1/logs/tenure@main.log')).toContain('database system is ready');
    expect(await read('db3/logs/tenure-etcd.log')).toContain('systemd: Started');
    expect(occurrences({ all: await read('*') }, [...secrets, QUERY])).toEqual([]);
    await report('--query-text');
    expect(await read('db1/logs/tenure@main.log')).toContain(`${QUERY}-second-line`);
    expect(occurrences({ all: await read('*') }, secrets)).toEqual([]);
  });

  it('names the journal of a machine with older units, until update-services has run', async () => {
    await db(3).run(`sudo systemctl stop tenure-logs.socket; cd /etc/systemd/system
      sudo rm tenure-logs* tenure-machine.service.d/logs.conf; sudo systemctl daemon-reload`);
    expect(await report()).toContain('db3, the journal: ');
    await db(3).run('sudo tenurectl update-services');
    expect(await report()).not.toContain('the journal');
  });

  it('has the journals of a stopped daemon, and of its own machine without any service', async () => {
    await db(3).run('sudo systemctl stop tenure@main');
    await db(2).run('sudo systemctl stop tenure@main tenure-{machine,etcd,haproxy,pgbouncer}');
    await eventually(db(2), "sudo systemctl is-active 'tenure*' || echo none", /^none$/m);
    await report();
    for (const name of ['db2', 'db3'])
      expect(await read(`${name}/logs/tenure@main.log`)).toContain('database system is shut down');
  });
});
