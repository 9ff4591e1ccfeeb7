/** `tenurectl adopt --rollback`. The first run returns the whole cluster; each run then removes Tenure from its machine. */
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { clock } from '../../../base/clock.ts';
import { messageOf } from '../../../base/errors.ts';
import {
  entriesOf,
  exists,
  readIfThere,
  removeIfThere,
  writeAtomically,
} from '../../../base/files.ts';
import { writeJson } from '../../../base/json-file.ts';
import { signalProcess } from '../../../base/proc.ts';
import { changeToFormer } from '../../../machines/adoption/change-daemon.ts';
import {
  adoptionFiles,
  type FormerRecord,
  formerManages,
} from '../../../machines/adoption/files.ts';
import { FormerDaemon } from '../../../machines/adoption/former.ts';
import { formerProcess } from '../../../machines/adoption/former-process.ts';
import { healthOf } from '../../../machines/adoption/report.ts';
import { type Cluster, keysOfMachine, withCluster } from '../../../machines/cluster.ts';
import { findMachine, readMachine } from '../../../machines/settings.ts';
import { canRename } from '../../../machines/system/folders.ts';
import { GATE_LINK } from '../../../postgres/conf/conffile.ts';
import { type Awaited, runSteps, type Step, waitFor } from '../../../procedures/step-list.ts';
import type { AdoptOptions } from '../arguments.ts';
import { asideName, move, setFilesAside } from '../leave/files.ts';
import { stopper } from '../leave/processes.ts';
import { MOVED_UNIT } from '../root/former-unit.ts';
import type { Host } from '../setup/install.ts';
import { formerIsInCharge } from './next-step.ts';
import { COMMANDS, nameOf } from './plan-text.ts';
import { runAdoption } from './procedure.ts';

const RELOAD_MS = 15_000;

export async function rollBack(
  host: Host,
  record: FormerRecord,
  options: AdoptOptions,
): Promise<void> {
  const { layout, terminal } = host;
  // Until main.yml is written, no service has started, and tenure@main may still be the former daemon.
  const hasServices = record.digest !== '' && !record.dismantled;
  if (hasServices) await returnCluster(host, record, options);
  const steps = [...(hasServices ? serviceSteps(host, record) : []), restoreStep(host, record)];
  if (!(await runSteps(terminal, steps, options.dryRun))) return;
  terminal.say(`
This member is managed by ${nameOf(record)}, and Tenure's files are set aside in ${layout.etc}.
On each member that has joined and not yet gone back, run: ${COMMANDS.rollback}`);
}

async function returnCluster(
  host: Host,
  record: FormerRecord,
  options: AdoptOptions,
): Promise<void> {
  const snapshot = await withCluster(host.layout, (cluster) => cluster.read()).catch(messageOf);
  const phase = typeof snapshot === 'string' ? undefined : snapshot.registry.adoption?.phase;
  if (phase === 'returned') return;
  if (phase !== undefined) return await runAdoption(host, record, options);
  const former = new FormerDaemon(record);
  const isInCharge = formerIsInCharge({
    sharedKeys: (await readMachine(host.layout)).cluster.former?.shared_keys === true,
    etcdAnswers: typeof snapshot !== 'string',
    managesThisMember: formerManages(host.layout),
    paused: (await former.storedConfig()).pause === true,
    hasLeader: /"Role": ?"Leader"/.test(await former.ctl('list', '-f', 'json')),
  });
  if (!isInCharge)
    throw new Error(
      `the cluster has not returned to ${nameOf(record)}, and that needs Tenure's etcd: ${typeof snapshot === 'string' ? snapshot : 'it has no record of the adoption'}`,
    );
}

function serviceSteps(host: Host, record: FormerRecord): Step[] {
  const { layout, terminal, timeout, asRoot } = host;
  return [
    {
      title: `Wait until ${record.unit} has restored PostgreSQL's settings`,
      run: async () => {
        // This machine may have been off when the others returned.
        if (await exists(adoptionFiles(layout).formerOff))
          await changeToFormer(layout, record, true);
        const former = new FormerDaemon(record);
        await waitFor(terminal, settingsCheck(host, former), timeout);
        for (const line of await remarks(former)) terminal.warn(`Warning: ${line}.`);
      },
    },
    {
      title: "Stop and disable Tenure's services",
      run: async () => {
        await asRoot('disableServices');
        await waitFor(terminal, stopper(layout, undefined, true), timeout);
        await writeJson(adoptionFiles(layout).record, { ...record, dismantled: true });
      },
    },
  ];
}

/** PostgreSQL must not depend on the files that are set aside, such as Tenure's certificate. */
function settingsCheck({ layout }: Host, former: FormerDaemon): () => Promise<Awaited> {
  const { config_dir: folder, config_base_name: name } = former.config.postgresql;
  const file = join(folder, `${name}.conf`);
  const setAside = [
    layout.tls,
    ...(former.former.product === 'Patroni' ? [former.config.tenure.state_dir] : []),
  ];
  let reloadAt = 0;
  return async () => {
    const daemon = formerProcess(former.former);
    if (daemon === undefined || (await healthOf(former.config)) === null)
      return `${former.former.unit} does not answer`;
    // The reload also applies the restored pg_hba.conf.
    if (clock.now() >= reloadAt && signalProcess(daemon, 'SIGHUP'))
      reloadAt = clock.now() + RELOAD_MS;
    const text = (await readIfThere(file)) ?? '';
    const used = setAside.find((path) => text.includes(path));
    return used === undefined ? null : `${file} still names ${used}`;
  };
}

/** The last machine deletes the keys that the adoption has added. */
async function leaveExternalEtcd(cluster: Cluster): Promise<void> {
  const { machine } = cluster;
  await cluster.update(({ registry }) => ({
    ...registry,
    machines: registry.machines.filter(({ name }) => name !== machine.name),
  }));
  const { registry, registryRevision, kvs } = await cluster.read();
  if (registry.machines.length > 0) return;
  const keys = keysOfMachine(machine);
  const added = machine.cluster.former?.shared_keys
    ? [keys.machines, keys.removed, keys.secrets]
    : kvs.map(({ key }) => key);
  await cluster.etcd.replace(
    keys.machines,
    registryRevision,
    Object.fromEntries(added.map((key) => [key, null])),
  );
}

/** A server that was started behind the client gate reads pg_hba.conf through its link, until its next start. */
async function setStateAside(stateDir: string, aside: string): Promise<void> {
  const names = await entriesOf(stateDir);
  if (!names.includes(GATE_LINK)) await move(stateDir, aside);
  else
    for (const name of names.filter((one) => one !== GATE_LINK))
      await move(join(stateDir, name), join(aside, name));
}

/** A promoted server has a standby's recovery targets pending, which no longer matter. */
const REMAINS = `SELECT (SELECT string_agg(name, ', ' ORDER BY name) FROM pg_settings
    WHERE pending_restart AND name NOT LIKE 'recovery_target%'),
  current_setting('archive_mode') <> 'off' AND current_setting('archive_command') = ''
    AND coalesce(current_setting('archive_library', true), '') = ''`;

/** What the running server still has from its time under Tenure. */
async function remarks(former: FormerDaemon): Promise<string[]> {
  const [[pending, pilesUp] = []] = await former
    .sql()
    .then((sql) => sql(REMAINS))
    .catch(() => []);
  return [
    ...(pending ? [`PostgreSQL keeps its present ${pending} until its next restart`] : []),
    ...(pilesUp === true
      ? [
          'archive_mode is on without an archive_command, so a primary keeps all WAL; set that command, or restart PostgreSQL',
        ]
      : []),
  ];
}

function restoreStep({ layout, asRoot, terminal, timeout }: Host, record: FormerRecord): Step {
  const { folder, movedFile } = adoptionFiles(layout);
  const wasMain = record.unit === MOVED_UNIT;
  return {
    title: `Set Tenure's files aside, and restore ${wasMain ? 'tenure@main.service' : record.unit}`,
    run: async () => {
      if ((await findMachine(layout))?.cluster.own_etcd === false && (await exists(layout.tls)))
        await withCluster(layout, leaveExternalEtcd);
      const aside = asideName();
      await setFilesAside(layout, { aside }, [
        ...record.ownPaths,
        ...(wasMain ? [layout.tenure] : []),
      ]);
      const stateDir =
        record.product === 'Patroni' && new FormerDaemon(record).config.tenure.state_dir;
      if (stateDir && canRename(stateDir)) await setStateAside(stateDir, `${stateDir}.${aside}`);
      await asRoot('restoreFormerUnit', record.unit);
      if (wasMain && (await exists(movedFile))) {
        await writeAtomically(layout.tenure, await readFile(movedFile, 'utf8'), 0o600);
        await asRoot('renameDaemon', 'main');
        await waitFor(terminal, () => new FormerDaemon(record).cluster().then(() => null), timeout);
        await removeIfThere(movedFile);
      }
      await rm(folder, { recursive: true });
    },
  };
}
