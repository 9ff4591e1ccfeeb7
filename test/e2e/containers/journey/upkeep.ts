/** A company's certificate, a disk for etcd, and a planned stop. The certificate stays in use until the last step. */
import { expect, it } from 'vitest';
import { guarantee, type SteadyWriter } from '../../../support/lab/index.ts';
import {
  asRoot,
  eventually,
  expectNoLostRow,
  installOptional,
  joinThrough,
  primaryBehind,
  standbys,
} from '../cluster-checks.ts';
import type { Machine } from '../machines.ts';
import { etcdStatus, etcdVoters } from '../tutorial.ts';
import {
  ctl,
  db,
  leadFromDb1,
  machines,
  PATIENTLY,
  pooled,
  stopWriter,
  succeeds,
  tutorial,
  writeThrough,
} from './cluster.ts';

const ALL = [1, 2, 3];
const ETCD = '/var/lib/tenure/etcd';
const NAMES = ['db', 'db1', 'db2', 'db3'].map((one) => `DNS:${one}.example.com`).join();

const NEW_CERTIFICATE = 'openssl req -x509 -noenc -newkey rsa:2048 -days 365';
const COMPANY = `${NEW_CERTIFICATE} -subj '/CN=Example Root CA' -keyout root.key -out company-ca.crt
  ${NEW_CERTIFICATE} -subj '/CN=Example Server CA' -CA company-ca.crt -CAkey root.key -keyout issuer.key -out issuer.crt`;
/** It names no address, and only root can read its key. */
const ISSUE = `${NEW_CERTIFICATE} -subj /CN=db.example.com -CA issuer.crt -CAkey issuer.key -keyout db.key -out db.crt \\
    -addext basicConstraints=CA:FALSE -addext subjectAltName=${NAMES}
  cat issuer.crt >> db.crt`;

const fingerprint = (source: string): Promise<string> =>
  db(1).run(`${source} | openssl x509 -noout -fingerprint`);

async function expectPresented(): Promise<void> {
  const wanted = await fingerprint('cat db.crt');
  for (const { address } of ALL.map(db))
    for (const port of [5432, 6432]) {
      const handshake = `openssl s_client -starttls postgres -connect ${address}:${port} < /dev/null 2> /dev/null`;
      expect(await fingerprint(handshake)).toBe(wanted);
    }
}

/** Logs in with what `connection` prints, which must come without a warning. */
async function expectPrintedSettingsToWork(): Promise<void> {
  const hosts = ALL.map((one) => `${db(one).address} db.example.com db${one}.example.com`);
  await db(1).run(asRoot(`echo '${hosts.join('\n')}' >> /etc/hosts`));
  for (const route of ['', '--pgbouncer', '--direct']) {
    const url = await ctl(1, `connection --driver libpq ${route}`);
    expect(url).toMatch(/^postgresql:\S+sslmode=verify-full\S+$/);
    const password = `$(sudo awk '/^superuser:/ { print $2 }' /etc/tenure/passwords.yml)`;
    expect(await db(1).run(`PGPASSWORD=${password} psql '${url}' -Atc 'SELECT 42'`)).toBe('42');
  }
}

const expectHealthy = (): Promise<void> => succeeds(db(1), 'sudo tenurectl doctor');

/** A container has no disk to format, so a bind mount stands in for one. It belongs to root, like a new ext4. */
async function followWithDisk(heading: string): Promise<void> {
  await db(3).run('sudo mkdir -p /disk && sudo mkdir -m 700 /disk/lost+found');
  await tutorial.follow(heading, 'etcd', (line) =>
    line.replace(`LABEL=etcd ${ETCD} ext4 `, `/disk ${ETCD} none bind,`),
  );
}

/** A rewind deletes this file, and a clone replaces its directory. */
const marker = ({ name }: Machine): string => `/var/lib/postgresql/shop/only-on-${name}`;

async function stopCluster(table: string): Promise<SteadyWriter> {
  await leadFromDb1();
  for (const one of machines.all) await one.run(`sudo -u postgres touch ${marker(one)}`);
  const writer = await writeThrough(db(2), table);
  await tutorial.follow('Stopping the cluster', 'stopping', (line) =>
    line.includes('poweroff') ? 'true' : line,
  );
  await Promise.all(machines.all.map((one) => one.shutDown()));
  return writer;
}

async function resumeWithout(late: Machine, writer: SteadyWriter): Promise<void> {
  await succeeds(db(3), 'sudo tenurectl list');
  await tutorial.followOn(db(3), 'Starting the cluster', 'stopping');
  await guarantee('no recovery', () =>
    expect.poll(() => primaryBehind(db(3)), PATIENTLY).not.toBe(late.address),
  );
  await late.powerOn();
  await expect.poll(() => standbys(db(3)), PATIENTLY).toHaveLength(2);
  await expectNoLostRow(db(3), writer);
  for (const one of machines.all) await one.run(`sudo test -e ${marker(one)}`);
}

export function upkeep(): void {
  certificate();
  etcdDisk();
  plannedStop();

  it("Returning to the cluster's CA", async () => {
    await stopWriter();
    await tutorial.follow("Returning to the cluster's CA", 'certificates');
    const files = await db(3).run('sudo cat /etc/tenure/main.yml /etc/tenure/pgbouncer.ini');
    expect(files).not.toMatch(/server-ca|sslmode[:=] ?verify-ca/);
    await expectPrintedSettingsToWork();
    await leadFromDb1();
  });
}

function certificate(): void {
  it('Installing the certificate', async () => {
    await db(1).run(asRoot(`${COMPANY}\n${ISSUE}`));
    await expect(ctl(1, 'certificate set db.crt --key db.key')).rejects.toThrow(
      /"CN=Example Root CA" is missing/,
    );
    const writer = await writeThrough(db(2), 'certified');
    await tutorial.follow('Installing the certificate', 'certificates');
    await expectNoLostRow(db(2), writer);
    await expectPresented();
    await expectPrintedSettingsToWork();
  });

  it('Renewing the certificate', async () => {
    await db(1).run(asRoot(ISSUE));
    await tutorial.follow('Renewing the certificate', 'certificates');
    await expectPresented();
  });

  it('a switchover and a rotation work with it, and doctor finds nothing', async () => {
    const writer = await writeThrough(db(2), 'switched');
    await ctl(1, 'switchover --force --candidate db2');
    await expectNoLostRow(db(2), writer);
    await stopWriter();
    await ctl(1, 'rotate --force');
    expect(await ctl(1, 'rotate --finish --force')).toContain('keep your certificate');
    await leadFromDb1();
    await expectPresented();
    for (const number of ALL) expect(await pooled(db(number))).toBe('42');
    await expectHealthy();
  });
}

function etcdDisk(): void {
  it('On an existing machine', async () => {
    const { id } = await etcdStatus(db(3));
    await followWithDisk('On an existing machine');
    expect((await etcdStatus(db(3))).id).toBe(id);
    expect(await db(3).run('sudo find /disk -name db')).toContain('member/snap/db');
  });

  it('that machine leaves, keeps its data on the disk, and may join again', async () => {
    await ctl(3, 'leave --force');
    expect(await db(3).run('sudo ls /disk')).toMatch(/^aside-\w+\nlost\+found$/);
    const [join] = /(echo .*)?sudo tenurectl join .*/.exec(await ctl(1, 'join-token create')) ?? [];
    await db(3).run(`${join} --dry-run`);
  });

  it('On a new machine', async () => {
    await tutorial.install([await machines.bootNew('db3')]);
    await installOptional([db(3)]);
    await followWithDisk('On a new machine');
    await joinThrough(db(1), db(3));
    expect(await etcdVoters(db(3))).toEqual(['db1', 'db2', 'db3']);
    expect(await db(3).run('sudo find /disk -name db')).toContain('member/snap/db');
    await expectPresented();
  });
}

function plannedStop(): void {
  it("a planned stop, after which the primary is late and a standby lacks etcd's disk", async () => {
    const { id } = await etcdStatus(db(3));
    await db(3).run(`sudo sed -i 's/bind,/bind,noauto,/' /etc/fstab`);
    const writer = await stopCluster('stopped');
    await db(3).powerOn();
    await db(2).powerOn();
    await eventually(db(3), 'sudo journalctl -u tenure-etcd', /own disk is not mounted/);
    await expect(ctl(2, 'recover --dry-run')).rejects.toThrow(/on db3, etcd's own disk is not/);
    expect(await db(3).run(`sudo ls -A ${ETCD}`)).toBe('');
    await db(3).run(`sudo sed -i s/noauto,// /etc/fstab; sudo mount ${ETCD}`);
    await resumeWithout(db(1), writer);
    expect((await etcdStatus(db(3))).id).toBe(id);
  });

  it('a planned stop, after which a standby is late', async () => {
    const writer = await stopCluster('stopped_again');
    await db(1).powerOn();
    await db(3).powerOn();
    await resumeWithout(db(2), writer);
    await expectHealthy();
  });
}
