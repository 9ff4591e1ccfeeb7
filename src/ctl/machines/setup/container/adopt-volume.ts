/** The steps of `init --adopt` for the volume of a stopped postgres container. Each can be killed and repeated. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as z from 'zod';
import {
  createEmpty,
  entriesOf,
  exists,
  removeIfThere,
  writeAtomically,
} from '../../../../base/files.ts';
import { NAMESPACE } from '../../../../machines/cluster.ts';
import { dataDirOf } from '../../../../machines/daemon/config.ts';
import { identifier, literal } from '../../../../machines/postgres/sql.ts';
import { type Machine, readDocument } from '../../../../machines/settings.ts';
import { readControlHeader } from '../../../../postgres/wal/controlfile.ts';
import type { Step } from '../../../../procedures/step-list.ts';
import { keysOf } from '../../../../store/codec/keys.ts';
import { serverProcesses } from '../../leave/processes.ts';
import type { Condition } from '../../readiness.ts';
import { type Adoption, createRoles, keepRules, markerOf } from '../adopt.ts';
import type { Host } from '../install.ts';
import { withPrivateServer } from './private-server.ts';
import { rebuildIndexes } from './sort-order.ts';
import { moveData } from './volume.ts';

/** What cannot be found out again once the move has begun. */
const recordSchema = z.object({
  dataDir: z.string(),
  binDir: z.string(),
  version: z.string(),
  user: z.string(),
  settings: z.record(z.string(), z.string()),
});

const recordOf = ({ layout }: Pick<Host, 'layout'>): string =>
  join(layout.lib, 'adopted-volume.json');

/** A server that runs in this container, as after `leave`, is adopted as on any machine. */
export async function adoptsVolume(host: Host, dsn: string | undefined): Promise<boolean> {
  if (!host.container || dsn !== undefined) return false;
  const runs = (await entriesOf(host.layout.sockets)).some((name) => name.startsWith('.s.PGSQL.'));
  return !runs || (await exists(recordOf(host)));
}

/** Precedes main.yml, after which a repeated run no longer inspects the volume. */
export function recordStep(host: Host, { server }: Adoption): Step {
  return {
    title: `Keep the settings of PostgreSQL ${server.version} in ${server.dataDir}`,
    details: [Object.keys(server.settings).join(', ')],
    run: () => writeAtomically(recordOf(host), JSON.stringify(recordSchema.parse(server)), 0o600),
  };
}

export function moveStep(host: Host, machine: Machine): Step {
  const dataDir = dataDirOf(machine);
  const { roles, adopted } = machine.cluster;
  const run = async (): Promise<void> => {
    if (await exists(markerOf(machine))) return;
    const former = recordSchema.parse(JSON.parse(await readFile(recordOf(host), 'utf8')));
    await moveData(former.dataDir, dataDir);
    await keepRules(host.layout);
    await writeAtomically(join(dataDir, 'pg_hba.conf'), `${adopted?.hba.join('\n')}\n`, 0o600);
    // After a restart of the container, another process may have the pid of an interrupted attempt.
    if (serverProcesses(dataDir).length === 0) await removeIfThere(join(dataDir, 'postmaster.pid'));
    await withPrivateServer({ ...former, dataDir, superuser: former.user }, async (sql) => {
      await rebuildIndexes(sql, Number(former.version), (line) =>
        host.terminal.say(`      ${line}`),
      );
      const found = await sql(`SELECT 1 FROM pg_roles WHERE rolname = ${literal(roles.superuser)}`);
      if (found.length === 0)
        await sql(`CREATE ROLE ${identifier(roles.superuser)} SUPERUSER LOGIN`);
      await createRoles(machine, sql);
    });
    await createEmpty(markerOf(machine), 0o600);
  };
  return { title: `Move the data to ${dataDir}, and create Tenure's roles`, run };
}

/** A daemon that has stopped data and finds etcd empty would first wait for a former primary. */
export const registersVolume: Condition = async ({ machine, etcd }, { view }) => {
  if (!(await exists(recordOf(machine)))) return null;
  const keys = keysOf(NAMESPACE, machine.scope);
  const config = (await readDocument(machine.layout.tenure))?.getIn(['bootstrap', 'dcs']);
  await etcd.replace(keys.initialize, 0, {
    [keys.initialize]: (await readControlHeader(dataDirOf(machine))).systemIdentifier,
    ...(view.config.kind === 'absent' && { [keys.config]: JSON.stringify(config) }),
  });
  await removeIfThere(recordOf(machine));
  return null;
};
