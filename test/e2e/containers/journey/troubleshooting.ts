/** The pages on troubleshooting, the runbooks, and `tenurectl report` with the logs in systemd's journal. */
import { expect, it } from 'vitest';
import { occurrences, QUERY, SECRET, STATEMENTS } from '../../../ctl/report/reports.ts';
import { eventually } from '../cluster-checks.ts';
import { db, leadFromDb1 } from './cluster.ts';
import { incidents } from './incidents.ts';
import { types } from './part.ts';

const SERVICES = 'tenure@main tenure-{machine,etcd,haproxy,pgbouncer}';

const report = (options = ''): Promise<string> =>
  db(2).run(`rm -f r.tar.gz; sudo tenurectl report -o r.tar.gz ${options}`);
const read = (files: string): Promise<string> =>
  db(2).run(`tar -xzOf r.tar.gz --wildcards '*/${files}'`);

export function troubleshooting(): void {
  types('troubleshooting', 'First steps', 'Reporting a fault');
  types('member-faults', 'The daemon does not start');

  it("the report has every machine's journal, which postgres cannot read, without secrets or query text", async () => {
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

  it('it names the journal of a machine with older units, until update-services has run', async () => {
    await db(3).run(`sudo systemctl stop tenure-logs.socket; cd /etc/systemd/system
      sudo rm tenure-logs* tenure-machine.service.d/logs.conf; sudo systemctl daemon-reload`);
    expect(await report()).toContain('db3, the journal: ');
    await db(3).run('sudo tenurectl update-services');
    expect(await report()).not.toContain('the journal');
  });

  it('it has the journals of a stopped daemon, and of its own machine without any service', async () => {
    await db(3).run('sudo systemctl stop tenure@main');
    await db(2).run(`sudo systemctl stop ${SERVICES}`);
    await eventually(db(2), "sudo systemctl is-active 'tenure*' || echo none", /^none$/m);
    await report();
    for (const name of ['db2', 'db3'])
      expect(await read(`${name}/logs/tenure@main.log`)).toContain('database system is shut down');
    for (const number of [2, 3]) await db(number).run(`sudo systemctl start ${SERVICES}`);
    await leadFromDb1();
  });

  incidents();
}
