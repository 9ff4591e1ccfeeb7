/** The steps that `init --adopt` and `join --adopt` take beside the former daemon, which stays in charge meanwhile. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../../../base/errors.ts';
import {
  createEmpty,
  entriesOf,
  exists,
  makePrivateFolder,
  readIfThere,
  removeIfThere,
  writeAtomically,
} from '../../../base/files.ts';
import { writeJson } from '../../../base/json-file.ts';
import { loadConfig } from '../../../config/load.ts';
import {
  adoptionFiles,
  type Former,
  formerManages,
  readFormerRecord,
} from '../../../machines/adoption/files.ts';
import { FormerDaemon } from '../../../machines/adoption/former.ts';
import { obstacleOf } from '../../../machines/adoption/report.ts';
import { withCluster } from '../../../machines/cluster.ts';
import type { Layout } from '../../../machines/layout.ts';
import { withEtcdFailed } from '../../../machines/registry.ts';
import { type Machine, readMachine, readPasswords } from '../../../machines/settings.ts';
import { SETUP_TIMEOUT_SECONDS } from '../../../procedures/procedure.ts';
import { refuseProblems, type Step, waitFor } from '../../../procedures/step-list.ts';
import type { SetupOptions } from '../arguments.ts';
import { identityFrom } from '../option-values.ts';
import * as ready from '../readiness.ts';
import { MOVED_UNIT } from '../root/former-unit.ts';
import { fileProblems } from '../setup/checks.ts';
import { createDirectories, type Host, startStep, writeFilesStep } from '../setup/install.ts';
import { withSlowCluster } from '../setup/slow-etcd.ts';
import { continueAdoption } from './command.ts';
import { clusterObstacles, machineObstacles } from './obstacles.ts';
import { nameOf } from './plan-text.ts';
import { missingMachines } from './procedure.ts';
import { adoptedFile } from './settings.ts';
import { type Survey, survey } from './survey.ts';

/** A hand-written main.yml and its unit have the names that the new daemon needs. */
const isInTheWay = (layout: Layout, { file }: Former): boolean =>
  file === layout.tenure || file === adoptionFiles(layout).movedFile;

/** The member keeps its name, and by default the address under which it is known. */
export function memberIdentity({ config, members, server }: Survey, options: SetupOptions) {
  const { name, postgresql } = config;
  if ((options.name ?? name) !== name)
    throw new Error(`--name: this member is ${name}, and keeps its name`);
  const known =
    members.find((one) => one.name === name)?.address ?? postgresql.connect_address.host;
  const identity = identityFrom({ ...options, name: 'unused' }, () => known);
  return { ...identity, name, data_dir: postgresql.data_dir, bin_dir: server.binDir };
}

export async function adoptionProblems(
  host: Host,
  machine: Machine,
  found: Survey,
): Promise<string[]> {
  const { former } = found;
  const taken = await fileProblems({ ...machine, first: true, data_dir: undefined }, host, false);
  const unreadable = await new FormerDaemon(former).storedConfig().then(() => null, messageOf);
  return [
    ...clusterObstacles(found),
    ...machineObstacles(found, machine),
    ...taken.filter(
      (one) => !(isInTheWay(host.layout, former) && one.startsWith(`${host.layout.tenure} `)),
    ),
    ...(unreadable === null
      ? []
      : [`the pause and the way back need this command to work: ${unreadable}`]),
  ];
}

/** Comes before machine.yml is written. */
export function recordFormerStep(host: Host, machine: Machine, { former }: Survey): Step {
  const { layout, asRoot, terminal } = host;
  const files = adoptionFiles(layout);
  const moves = isInTheWay(layout, former);
  const kept = moves ? { ...former, unit: MOVED_UNIT, file: files.movedFile } : former;
  return {
    title: `${moves ? `Rename the running daemon to ${kept.unit}, and prepare it` : `Prepare ${kept.unit}`} for the switch`,
    details: [files.folder, join(layout.units, `${kept.unit}.d`)],
    run: async () => {
      const ownPaths = (await readFormerRecord(layout))?.ownPaths ?? (await presentPaths(layout));
      await createDirectories(host, machine);
      await makePrivateFolder(files.folder);
      await createEmpty(files.newOff, 0o600);
      await removeIfThere(files.formerOff);
      await removeIfThere(files.finished);
      await writeJson(files.record, { ...kept, ownPaths, digest: '', rules: {} });
      if (former.file === layout.tenure) {
        await writeAtomically(files.movedFile, await readFile(layout.tenure, 'utf8'), 0o600);
        await asRoot('renameDaemon', 'former');
        await waitFor(
          terminal,
          () => new FormerDaemon(kept).cluster().then(() => null),
          host.timeout,
        );
      }
      if (moves) await removeIfThere(layout.tenure);
      await asRoot('prepareFormerUnit', {
        unit: kept.unit,
        environment: moves ? {} : kept.environment,
      });
    },
  };
}

async function presentPaths({ etc, lib, tenure, tls }: Layout): Promise<string[]> {
  const lists = [etc, lib].map(async (folder) =>
    (await entriesOf(folder)).map((name) => join(folder, name)),
  );
  return (await Promise.all(lists)).flat().filter((path) => path !== tenure && path !== tls);
}

/** Writes main.yml, and does so again if the former settings have changed before the switch. */
async function convertSettings(
  { layout, owner, terminal }: Host,
  known: Survey | undefined,
): Promise<void> {
  const record = await readFormerRecord(layout);
  if (record === null || !formerManages(layout)) return;
  const daemon = new FormerDaemon(record);
  if (record.digest !== '' && (await exists(layout.tenure))) {
    const phase = await withCluster(
      layout,
      async (one) => (await one.read()).registry.adoption?.phase,
    ).catch(() => undefined);
    if (phase !== 'joining' || (await daemon.digest(await daemon.dynamic())) === record.digest)
      return;
  }
  const machine = await readMachine(layout);
  const found = known ?? (await survey(record, owner.name));
  refuseProblems(terminal, [...machineObstacles(found, machine)]);
  await writeAtomically(
    layout.tenure,
    adoptedFile(machine, await readPasswords(layout), found),
    0o600,
  );
  loadConfig(layout.tenure, {});
  const texts = await Promise.all(
    daemon.ruleFiles().map(async (path) => [path, await readIfThere(path)]),
  );
  const rules = Object.fromEntries(texts.filter(([, text]) => text !== null));
  await writeJson(adoptionFiles(layout).record, { ...record, digest: found.digest, rules });
}

/** Until the switch, `tenurectl adopt` may ask for a repeated `init` or `join`, as after a change of the former settings. */
export async function needsPreparation(machine: Machine): Promise<boolean> {
  const record = await readFormerRecord(machine.layout);
  if (record === null || !formerManages(machine.layout)) return false;
  const snapshot = await withCluster(machine.layout, (one) => one.read()).catch(() => null);
  const phase = snapshot?.registry.adoption?.phase;
  if (phase !== 'joining') return phase === undefined;
  return (await obstacleOf(machine, new FormerDaemon(record), record.digest)) !== null;
}

const recordsAdoption: ready.Condition = async (cluster) => {
  const { address, layout } = cluster.machine;
  if (formerManages(layout))
    await cluster.update(({ registry }) => ({
      ...withEtcdFailed(registry, address, false),
      adoption: registry.adoption ?? {
        phase: 'joining',
        product: cluster.machine.cluster.former?.product,
        order: [],
        done: [],
      },
    }));
  return null;
};

/** They follow the steps that bring about machine.yml. @param found absent in a repeated run */
export function memberSteps(host: Host, machine: Machine, found?: Survey): Step[] {
  const writeFiles = writeFilesStep(host, machine);
  return [
    { ...writeFiles, run: () => convertSettings(host, found).then(writeFiles.run) },
    startStep(host, machine),
    ready.waitStep(
      host,
      'Wait for etcd',
      recordsAdoption,
      ready.ownEtcdRuns,
      ready.etcdRests,
      ready.machinesAgree,
    ),
  ];
}

/** On the last member, it goes on to replace the daemons. @returns how many machines have yet to join */
export async function continueWhenAllJoined(
  host: Host,
  machine: Machine,
  { timeout = SETUP_TIMEOUT_SECONDS }: SetupOptions,
): Promise<number> {
  const { layout, terminal } = host;
  const record = await readFormerRecord(layout);
  const snapshot = await withSlowCluster(layout, (cluster) => cluster.read());
  const isJoining = record !== null && snapshot.registry.adoption?.phase === 'joining';
  const missing = isJoining ? await missingMachines(new FormerDaemon(record), snapshot) : [];
  if (isJoining && missing.length > 0)
    terminal.say(
      `\n${machine.name} is ready, and ${nameOf(record)} still manages the cluster. Yet to join: ${missing.join(', ')}.`,
    );
  else await continueAdoption(host, { force: true, timeout });
  return missing.length;
}
