/** The file of `init` and the update of an earlier release's, on each version of HAProxy that is available. */
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer as createHttpsServer } from 'node:https';
import { connect, createServer } from 'node:net';
import { dirname } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Cluster, Snapshot } from '../../../src/machines/cluster.ts';
import type { DutyContext } from '../../../src/machines/duty.ts';
import { loadIntoHaproxy } from '../../../src/machines/haproxy/certificates.ts';
import { haproxyClientsText } from '../../../src/machines/haproxy/clients.ts';
import { haproxyConfig, haproxyScript } from '../../../src/machines/haproxy/config.ts';
import { reloadHaproxy } from '../../../src/machines/haproxy/restart.ts';
import { updateHaproxy } from '../../../src/machines/haproxy/servers.ts';
import { runsPresentRules, runsWithoutLua } from '../../../src/machines/haproxy/socket.ts';
import { layoutOf } from '../../../src/machines/layout.ts';
import { migrationsDuty, whyNotUpdated } from '../../../src/machines/migrations/runner.ts';
import { hasEarlierRules } from '../../../src/machines/service/running.ts';
import type { Machine } from '../../../src/machines/settings.ts';
import { ADDRESS, OUTDATED, storedText } from '../../formats/fixtures.ts';
import { Authority } from '../../support/lab/certificates.ts';
import { HAPROXY_PROGRAMS } from '../../support/lab/haproxy.ts';
import { Lab } from '../../support/lab/index.ts';
import { PORTS } from '../site.ts';

vi.setConfig({ testTimeout: 90_000 });

const SOON = { timeout: 20_000 };
/** An unpacked program runs through a loader, and cannot execute itself again. */
const canReload = (program: string): boolean => program === HAPROXY_PROGRAMS[0];
const ignore = (): void => undefined;

/** A machine with its TLS files, and two members whose PostgreSQL only says its name. */
async function createSite(program: string) {
  const lab = Lab.open();
  onTestFinished(() => lab.close());
  vi.stubEnv('PATH', `${dirname(program)}:${process.env.PATH}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  const layout = layoutOf(lab.path('db1'));
  const subnet = `127.9.${randomInt(250)}`;
  const ports = { ...PORTS, rest: await lab.port(), postgres: await lab.port() };
  const machine = { address: `${subnet}.1`, layout, ports, cluster: {} } as Machine;
  for (const folder of [layout.tls, layout.lib]) mkdirSync(folder, { recursive: true });
  const authority = new Authority(lab.path('tls'));
  const { certfile, keyfile } = authority.issue('api');
  const tls = { cert: readFileSync(certfile, 'utf8'), key: readFileSync(keyfile, 'utf8') };
  copyFileSync(authority.file, layout.caCert);
  writeFileSync(layout.serverCert, tls.cert + tls.key);
  writeFileSync(layout.haproxyClients, haproxyClientsText(null));

  let primary = '';
  const machines = [1, 2].map((slot) => ({
    slot,
    name: `db${slot}`,
    address: `${subnet}.${slot}`,
  }));
  for (const { name, address } of machines) {
    const servers = [
      createHttpsServer(tls, (_request, response) =>
        response.writeHead(name === primary ? 200 : 503).end(),
      ).listen(ports.rest, address),
      createServer((socket) => socket.on('error', ignore).end(name)).listen(
        ports.postgres,
        address,
      ),
    ];
    for (const server of servers) onTestFinished(() => void server.close());
    await Promise.all(servers.map((server) => once(server, 'listening')));
  }
  const snapshot = { registry: { machines } } as unknown as Snapshot;
  const answer = () => text(connect(ports.primary, machine.address)).catch(String);
  return {
    machine,
    async start(config: string) {
      writeFileSync(layout.haproxy, config);
      await updateHaproxy(machine, snapshot);
      const command = [program, canReload(program) ? '-W' : '-db', '-f', layout.haproxy];
      return await lab.spawn(command, { name: 'haproxy', cwd: layout.root });
    },
    async expectToFollowThePrimary(): Promise<void> {
      for (const { name } of machines) {
        primary = name;
        await expect.poll(async () => [await answer(), await answer()], SOON).toEqual([name, name]);
      }
    },
  };
}

describe.each(HAPROXY_PROGRAMS)('%s', (program) => {
  it.each(OUTDATED)(
    'the file of %s routes before and after its update, and stays as it is if it conflicts or is invalid',
    async (release) => {
      const { machine, start, expectToFollowThePrimary } = await createSite(program);
      const { layout } = machine;
      const read = (suffix = '') => readFileSync(layout.haproxy + suffix, 'utf8');
      writeFileSync(layout.haproxyScript, await haproxyScript());
      const haproxy = await start(
        storedText(release, 'etc/tenure/haproxy.cfg', layout.root).replaceAll(
          ADDRESS,
          machine.address,
        ),
      );
      const earlier = read();
      await expectToFollowThePrimary();

      const lines: string[] = [];
      const duty = migrationsDuty({
        cluster: () => ({ machine }) as Cluster,
        log: (line: string): void => void lines.push(line),
      } as DutyContext);
      const followTwice = async (config: string) => {
        writeFileSync(layout.haproxy, config);
        await duty.follow({} as Snapshot);
        await duty.follow({} as Snapshot);
      };
      const [place, conflict] = earlier.includes('lua-load')
        ? [/lua-load .*/, 'lua-load /etc/own.lua']
        : [/(?<=^listen replicas\n)/m, 'tcp-request content accept if LOCALHOST'];
      const conflicting = earlier.replace(place, `${conflict}\n`);
      await followTwice(conflicting);
      expect(read()).toBe(conflicting);
      expect(await hasEarlierRules(machine)).toBe(false);
      await expect(followTwice(`${earlier}nonsense\n`)).rejects.toThrow();
      expect(read()).toBe(`${earlier}nonsense\n`);
      expect(await whyNotUpdated(machine)).toContain('nonsense');
      expect(await hasEarlierRules(machine)).toBe(false);
      await followTwice(earlier);
      expect(read('.before-update')).toBe(earlier);
      expect(await hasEarlierRules(machine)).toBe(true);
      expect(lines).toEqual([
        expect.stringContaining(`has the line "${conflict}"`),
        expect.stringContaining('updated the rules'),
      ]);

      if (canReload(program)) await reloadHaproxy(machine);
      else {
        haproxy.signal('SIGUSR1');
        await expect.poll(() => haproxy.isAlive(), SOON).toBe(false);
        await start(read());
      }
      await expect.poll(() => runsPresentRules(layout), SOON).toBe(true);
      await expectToFollowThePrimary();
      expect(await runsWithoutLua(layout)).toBe(false);
      expect(await hasEarlierRules(machine)).toBe(false);
    },
  );

  it('checks the daemons with a new CA, without a reload', async () => {
    const { machine, start, expectToFollowThePrimary } = await createSite(program);
    const { layout } = machine;
    const next = readFileSync(layout.caCert);
    copyFileSync(new Authority(layout.tls, 'former').file, layout.caCert);
    writeFileSync(layout.haproxyScript, await haproxyScript());
    const haproxy = await start(haproxyConfig(machine));
    await expect.poll(() => haproxy.tail(), SOON).toContain('SSL handshake failure');
    writeFileSync(layout.caCert, next);
    await loadIntoHaproxy(machine);
    await expectToFollowThePrimary();
    expect(haproxy.tail(1000)).not.toContain('Reloading');
  });

  it('routes by plain checks without Lua, and reports that', async () => {
    const { machine, start, expectToFollowThePrimary } = await createSite(program);
    // Every build of Debian has Lua, and none has this feature of BSD.
    await start(haproxyConfig(machine).replaceAll('feature(LUA)', 'feature(KQUEUE)'));
    await expectToFollowThePrimary();
    expect(await runsWithoutLua(machine.layout)).toBe(true);
  });
});
