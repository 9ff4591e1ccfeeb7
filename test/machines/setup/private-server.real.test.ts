/** The servers with which `init --adopt` inspects and prepares a container's volume. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import {
  withCatalogCopy,
  withPrivateServer,
} from '../../../src/ctl/machines/setup/container/private-server.ts';
import { binDir, PostgresServer, withLab } from '../../support/lab/index.ts';

it("runs no worker and no archive command, and leaves its WAL to the real server's archiver", () =>
  withLab(async (lab) => {
    const parameters = {
      shared_preload_libraries: 'pg_cron',
      archive_mode: 'on',
      archive_command: 'touch %f.archived',
    };
    const volume = await PostgresServer.create(lab, { name: 'volume', parameters });
    const { dataDir } = volume;
    const superuser = await withCatalogCopy(binDir(), dataDir, async (_, copy) => copy.superuser);
    const server = { binDir: binDir(), dataDir, superuser, settings: {} };
    const [segment, launchers] = await withPrivateServer(server, async (sql) => {
      await sql('CREATE TABLE public.written ()');
      const [switched] = await sql('SELECT pg_walfile_name(pg_switch_wal() - 1)');
      const workers = "SELECT backend_type FROM pg_stat_activity WHERE backend_type ~ 'launcher'";
      return [Object.values(switched ?? {})[0], await sql(workers)] as const;
    });
    const isArchived = () => existsSync(join(dataDir, `${segment}.archived`));
    expect([launchers, isArchived()]).toEqual([[], false]);
    await volume.start();
    await expect.poll(isArchived, { timeout: 30_000 }).toBe(true);
  }));
