/** The journey's part `upkeep` has `tenurectl certificate` on a whole cluster. */
import { X509Certificate } from 'node:crypto';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { daemonRecord } from '../../../src/machines/system/processes.ts';
import { servedCertificate } from '../../../src/machines/tls/served-certificate.ts';
import { Authority, PostgresServer, withLab } from '../../support/lab/index.ts';
import { found, INIT, PORTS, siteIn, succeeded, type TestMachine, tokenIn } from '../site.ts';
import { valuesOn } from '../sites/distant-sites.ts';

const SOON = { timeout: 30_000 };

it(
  "keeps an adopted server's certificate, and completes a renewal whose reload was lost",
  { timeout: 240_000 },
  () =>
    withLab(async (lab) => {
      const machine = siteIn(lab);
      const [db1, db2] = [machine('db1'), machine('db2')];
      const ca = new Authority(lab.path('company'), 'company');
      const names = ['db.example.com'];
      const first = ca.issue('first', { names });
      const sockets = lab.path('old');
      const parameters = { unix_socket_directories: sockets };
      const old = await PostgresServer.create(lab, { name: 'old', parameters });
      writeFileSync(
        join(old.dataDir, 'pg_hba.conf'),
        'local all all peer\nhost all all 127.0.0.0/8 scram-sha-256\n',
      );
      appendFileSync(
        join(old.dataDir, 'postgresql.auto.conf'),
        `ssl = on\nssl_cert_file = '${first.certfile}'\nssl_key_file = '${first.keyfile}'\n`,
      );
      await old.start();
      const adopt = [...INIT, '--adopt', '--dsn', `host=${sockets} port=${old.port}`];
      const presented = async ({ address }: { address: string }): Promise<unknown> => {
        const served = await servedCertificate({ host: address, port: old.port });
        return served === null || served === 'no-tls' ? served : served.certificate.subject;
      };

      expect((await db1.run(...adopt, ...db1.identity)).text).toMatch(/"CN=company" is missing/);
      appendFileSync(first.certfile, readFileSync(ca.file));
      const text = await db1.setUp(...adopt);
      expect(text).toMatch(/Connect: .*db\.example\.com.*server-ca\.crt/);
      await db2.join(db1, tokenIn(text));
      expect([await presented(db1), await presented(db2)]).toEqual(['CN=first', 'CN=first']);

      // A reload is lost if the daemon dies before it passes it on.
      const daemon = Number((await daemonRecord(db2.layout)).pid);
      process.kill(daemon, 'SIGSTOP');
      const second = ca.issue('second', { names });
      const renewal = db1.run(
        'certificate',
        'set',
        second.certfile,
        '--key',
        second.keyfile,
        '--ca',
        ca.file,
      );
      const stored = (): string => new X509Certificate(readFileSync(db2.layout.serverCert)).subject;
      await expect.poll(stored, SOON).toBe('CN=second');
      await expect
        .poll(() => readFileSync(`/proc/${daemon}/status`, 'utf8'), SOON)
        .toMatch(/^ShdPnd:\s*\w*[13579bdf]$/m);
      process.kill(daemon, 'SIGKILL');
      expect(succeeded(await renewal)).toContain('PostgreSQL presents it on db1, db2');
      expect([await presented(db1), await presented(db2)]).toEqual(['CN=second', 'CN=second']);

      // A machine that is off while the CA changes catches up, and streams again.
      await db2.powerOff();
      const other = new Authority(lab.path('company'), 'other');
      const third = other.issue('third', { names });
      const change = [
        'certificate',
        'set',
        third.certfile,
        '--key',
        third.keyfile,
        '--ca',
        other.file,
      ];
      expect(succeeded(await db1.run(...change, '--force'))).toContain('db2 does not answer');
      await db2.powerOn();
      await expect.poll(() => presented(db2), SOON).toBe('CN=third');
      const streaming = "SELECT 1 FROM pg_stat_replication WHERE state = 'streaming'";
      await expect.poll(() => old.query(streaming), SOON).toHaveLength(1);
    }),
);

it('reaches a second site, at its founding and at a change of the CA', { timeout: 240_000 }, () =>
  withLab(async (lab) => {
    const machine = siteIn(lab);
    const [db1, dr1] = [machine('db1'), machine('dr1')];
    const set = async (on: TestMachine, name: string) => {
      const ca = new Authority(lab.path('company'), `${name}-ca`);
      const { certfile, keyfile } = ca.issue(name, { names: ['db.example.com'] });
      return await on.run(
        'certificate',
        'set',
        certfile,
        '--key',
        keyfile,
        '--ca',
        ca.file,
        '--force',
      );
    };
    const presented = () => servedCertificate({ host: dr1.address, port: PORTS.postgres });
    const token = await found([db1]);
    succeeded(await set(db1, 'first'));
    await dr1.setUp('init', '--standby-of', db1.contact, '--token', token, '--scope', 'west');
    expect(await presented()).toMatchObject({ certificate: { subject: 'CN=first' } });

    expect((await set(dr1, 'refused')).text).toContain('run this at the primary site');
    expect(succeeded(await set(db1, 'second'))).toContain('west follows by itself');
    await expect.poll(presented, SOON).toMatchObject({ certificate: { subject: 'CN=second' } });
    await valuesOn(db1, 'SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_replication');
    await valuesOn(db1, 'CREATE TABLE later ()');
    await expect
      .poll(() => valuesOn(dr1, "SELECT to_regclass('later')::text"), SOON)
      .toEqual(['later']);
  }),
);
