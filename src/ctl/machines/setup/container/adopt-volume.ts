/** The steps of `init --adopt` for the volume of a stopped postgres container. Each can be killed and repeated. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as z from 'zod';
import { SERVICE_FOLDER } from '../../../../base/container.ts';
import { entriesOf, exists, removeIfThere, writeAtomically } from '../../../../base/files.ts';
import { dataDirOf } from '../../../../machines/daemon/config.ts';
import { localAddress } from '../../../../machines/layout.ts';
import { createRoles } from '../../../../machines/postgres/role-passwords.ts';
import { identifier, literal } from '../../../../machines/postgres/sql.ts';
import type { Machine } from '../../../../machines/settings.ts';
import { output } from '../../../../machines/system/programs.ts';
import type { Step } from '../../../../procedures/step-list.ts';
import { serverProcesses } from '../../leave/processes.ts';
import { waitStep } from '../../readiness.ts';
import { type AdoptedServer, keepRules } from '../adopt.ts';
import { resetCertificateSettings } from '../former-certificate.ts';
import type { Host } from '../install.ts';
import { startServer, stopServer, withPrivateServer } from './private-server.ts';
import { rebuildIndexes } from './sort-order.ts';
import { isManaged, moveData } from './volume.ts';

/** What cannot be found out again once the move has begun. */
const recordSchema = z.object({
  dataDir: z.string(),
  binDir: z.string(),
  version: z.string(),
  user: z.string(),
  settings: z.record(z.string(), z.string()),
});

const recordOf = ({ layout }: Host): string => join(layout.lib, 'adopted-volume.json');

/** A server that runs in this container, as after `leave`, is adopted as on any machine. */
export async function adoptsVolume(host: Host, dsn: string | undefined): Promise<boolean> {
  if (!host.container || dsn !== undefined) return false;
  const runs = (await entriesOf(host.layout.sockets)).some((name) => name.startsWith('.s.PGSQL.'));
  return !runs || (await exists(recordOf(host)));
}

/** Precedes main.yml, after which a repeated run no longer inspects the volume. */
export function recordStep(host: Host, { server }: AdoptedServer): Step {
  return {
    title: `Keep the settings of PostgreSQL ${server.version} in ${server.dataDir}`,
    details: [Object.keys(server.settings).join(', ')],
    run: () => writeAtomically(recordOf(host), JSON.stringify(recordSchema.parse(server)), 0o600),
  };
}

/** A daemon that finds a primary fences it, unless etcd answers within seconds. */
async function startEtcd(host: Host, { cluster }: Machine): Promise<void> {
  if (cluster.own_etcd) await output('sv', 'up', join(SERVICE_FOLDER, 'tenure-etcd'));
  await waitStep(host, 'Wait for etcd').run();
}

export function moveStep(host: Host, machine: Machine): Step {
  const dataDir = dataDirOf(machine);
  const { roles, adopted } = machine.cluster;
  const run = async (): Promise<void> => {
    if (await isManaged(dataDir)) return;
    const former = recordSchema.parse(JSON.parse(await readFile(recordOf(host), 'utf8')));
    await moveData(former.dataDir, dataDir);
    await keepRules(host.layout);
    await writeAtomically(join(dataDir, 'pg_hba.conf'), `${adopted?.hba.join('\n')}\n`, 0o600);
    if (serverProcesses(dataDir).length > 0) await stopServer({ ...former, dataDir });
    // After a restart of the container, another process may have the pid of an interrupted attempt.
    await removeIfThere(join(dataDir, 'postmaster.pid'));
    await withPrivateServer({ ...former, dataDir, superuser: former.user }, async (sql) => {
      await rebuildIndexes(sql, Number(former.version), (line) =>
        host.terminal.say(`      ${line}`),
      );
      const found = await sql(`SELECT 1 FROM pg_roles WHERE rolname = ${literal(roles.superuser)}`);
      if (found.length === 0)
        await sql(`CREATE ROLE ${identifier(roles.superuser)} SUPERUSER LOGIN`);
      await createRoles(machine, sql);
      await resetCertificateSettings(sql);
    });
    await startEtcd(host, machine);
    // The daemon takes over a running primary at once. With stopped data, it would wait for a former primary.
    const settings = {
      ...former.settings,
      listen_addresses: localAddress(machine.address),
      port: String(machine.ports.postgres),
      unix_socket_directories: host.layout.sockets,
    };
    await startServer({ ...former, dataDir, settings }, join(host.layout.lib, 'adopted.log'));
  };
  return { title: `Move the data to ${dataDir}, and create Tenure's roles`, run };
}
