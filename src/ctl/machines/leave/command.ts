/** `tenurectl leave`: takes this machine out of service, and keeps its data. */
import { rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { clock } from '../../../base/clock.ts';
import { messageOf, orElse } from '../../../base/errors.ts';
import { exists, readIfThere, writeAtomically } from '../../../base/files.ts';
import { valueAt } from '../../../base/objects.ts';
import { asUser } from '../../../base/system-commands.ts';
import { postgresqlInForce } from '../../../config/bin-dir.ts';
import { shell } from '../../../health/remedies.ts';
import { adoptionFiles, formerManages } from '../../../machines/adoption/files.ts';
import { withCluster } from '../../../machines/cluster.ts';
import { dataDirOf } from '../../../machines/daemon/config.ts';
import { isRemoved, vacated } from '../../../machines/registry.ts';
import { type Machine, readDocument, readMachine } from '../../../machines/settings.ts';
import { lacksAddress } from '../../../machines/system/address-wait.ts';
import { marked } from '../../../postgres/archive/wal-files.ts';
import { readVersions, recordedBinDir } from '../../../postgres/exec/versions.ts';
import { confirmName } from '../../../procedures/runner.ts';
import { refuseProblems, runSteps, type Step, waitFor } from '../../../procedures/step-list.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import type { LeaveOptions } from '../arguments.ts';
import { markRemoved, problemsOf, removalWarnings } from '../members.ts';
import * as ready from '../readiness.ts';
import { becomeOwner, type Host } from '../setup/install.ts';
import { asideName, setFilesAside } from './files.ts';
import { stopper } from './processes.ts';
import { type LeaveRecord, readLeaveRecord, type Server, writeLeaveRecord } from './record.ts';

/** Longer than an election in etcd. */
const RETRY_MS = 2000;

interface Departure {
  readonly standing: LeaveRecord['standing'];
  readonly lines: readonly string[];
  /** What the cluster has to do before the services stop. */
  readonly steps: readonly Step[];
}

export async function leave(options: LeaveOptions, terminal: Terminal): Promise<void> {
  const host = await becomeOwner(options, terminal, []);
  const earlier = await readLeaveRecord(host.layout);
  const { record, steps } = earlier ? { record: earlier, steps: [] } : await begin(host, options);
  const all = [...steps, ...localSteps(host, record, steps.length > 0)];
  // A server that was started after a finished run is the operator's.
  if (record.finished || (await runSteps(terminal, all, options.dryRun)))
    terminal.say(await report(host, record));
}

async function begin(host: Host, { local, force, dryRun }: LeaveOptions) {
  const { terminal, layout } = host;
  if (formerManages(layout))
    throw new Error('the former daemon manages this member; use tenurectl adopt --rollback');
  const machine = await readMachine(layout);
  const { name, scope } = machine;
  const server = machine.witness ? undefined : await serverOf(machine);
  // The cluster would take a copy for the original, and remove that.
  const mayBeCopy = await lacksAddress(machine);
  const why = mayBeCopy
    ? `The cluster is not asked, because this machine lacks the address ${machine.address} and may be a copy of ${name}.`
    : 'The cluster is not asked.';
  const { standing, lines, steps } =
    local || mayBeCopy ? await unannounced(machine, why) : await departureOf(host, machine);
  for (const line of lines) terminal.say(line);
  const question = `Take ${name} out of service?`;
  if (!force && !dryRun) {
    if (standing !== 'removed') await confirmName({ terminal, scope }, question);
    else if (!(await terminal.confirm(question))) throw new Error('Aborted. Nothing was changed.');
  }
  const aside = asideName();
  const ownEtcd = machine.cluster.own_etcd;
  const record = { name, scope, standing, mayBeCopy, ownEtcd, aside, server, finished: false };
  return { record, steps };
}

async function serverOf(machine: Machine): Promise<Server> {
  const config: unknown = (await readDocument(machine.layout.tenure))?.toJS();
  const setting = (key: string): unknown => valueAt(postgresqlInForce(config), [key]);
  const dataDir = resolve(String(setting('data_dir') ?? dataDirOf(machine)));
  const stateDir = String(valueAt(config, ['tenure', 'state_dir']) ?? `${dataDir}.tenure`);
  const binDir = String(setting('bin_dir') ?? '');
  // An upgrade leaves bin_dir unchanged. Only the printed commands depend on its record.
  const versions = orElse(() => readVersions(stateDir), null);
  return {
    dataDir,
    configDir: String(setting('config_dir') ?? dataDir),
    stateDir,
    binDir: recordedBinDir(versions, binDir, null) ?? binDir,
  };
}

async function unannounced(
  { name, scope, layout, peers }: Machine,
  why: string,
): Promise<Departure> {
  if (await exists(layout.removed))
    return {
      standing: 'removed',
      lines: [`${name} was removed from cluster ${scope}.`],
      steps: [],
    };
  const warning = `Warning: it is not checked whether cluster ${scope} needs the data or the etcd member of ${name}. If the other machines are lost, use tenurectl recover instead.`;
  return { standing: peers.length === 0 ? 'last' : 'listed', lines: [why, warning], steps: [] };
}

/** @throws Error the cluster cannot do without this machine */
async function departureOf(host: Host, machine: Machine): Promise<Departure> {
  const { name, scope, address, layout, witness } = machine;
  const read = () => withCluster(layout, (cluster) => cluster.read());
  const snapshot = await read()
    .catch(() => clock.wait(RETRY_MS).then(read))
    .catch(messageOf);
  if (typeof snapshot === 'string')
    return await unannounced(machine, `${name} cannot reach its cluster: ${snapshot}`);
  const { registry, view } = snapshot;
  const released = ready.waitStep(
    host,
    'Wait for etcd and the other machines',
    isReleased,
    ready.etcdRests,
  );
  const entry = registry.machines.find((one) => one.name === name && one.address === address);
  // A replacement may have the same name and address.
  const replaced = isRemoved(registry, (await readIfThere(layout.request)) ?? '');
  const wasRemoved =
    replaced || vacated(registry, 'name').includes(name) || (await exists(layout.removed));
  // An etcd that was wiped or restored lacks a machine that may be the primary.
  if (entry === undefined && !wasRemoved)
    return await unannounced(machine, `etcd neither lists ${name} nor records its removal.`);
  if (entry === undefined || wasRemoved) {
    const lines = [`${name} is no longer a machine of cluster ${scope}.`];
    const lingers = snapshot.members.some((one) => one.address === address);
    const waits = lingers && vacated(registry, 'address').includes(address);
    return { standing: 'removed', lines, steps: waits ? [released] : [] };
  }
  if (!registry.machines.some((one) => one !== entry && !one.witness)) {
    const others = view.members.filter(
      (one) => one.name !== name && !vacated(registry, 'name').includes(one.name),
    );
    refuseProblems(
      host.terminal,
      others.map(
        (one) =>
          `the member ${one.name}, which join did not set up, still runs in cluster ${scope}; stop it first, or add --local`,
      ),
    );
    const lines = [
      `${name} is the last database machine. Cluster ${scope} ends, and serves no client afterwards.`,
    ];
    return { standing: 'last', lines, steps: [] };
  }
  if (witness && view.members.length === 0)
    return await unannounced(machine, 'No database machine runs.');
  const problems = await withCluster(layout, (one) => problemsOf(one, snapshot, entry));
  if (problems.length > 0)
    host.terminal.warn(`Cluster ${scope} needs ${name}. To stop it regardless, add --local.`);
  refuseProblems(host.terminal, problems);
  const mark: Step = {
    title: `Remove ${name} from cluster ${scope}`,
    run: async () => {
      await withCluster(layout, (cluster) => markRemoved(host.terminal, cluster, name));
      await rm(layout.caKey, { force: true });
    },
  };
  const lines = [
    `Cluster ${scope} continues without ${name}.`,
    ...(await removalWarnings(machine, snapshot, entry)),
  ];
  return { standing: 'removed', lines, steps: [mark, released] };
}

/** The only voter must run until it has handed over to the learner. */
const isReleased: ready.Condition = ({ machine }, { members }) =>
  members.some(({ address }) => address === machine.address)
    ? "etcd still has this machine's member"
    : null;

/** @param isAnnounced the cluster has just answered, and goes on without this machine */
function localSteps(
  { layout, systemd, asRoot, terminal, timeout }: Host,
  record: LeaveRecord,
  isAnnounced: boolean,
): Step[] {
  const { name, scope, server, aside } = record;
  return [
    {
      title: systemd ? 'Stop and disable the services' : 'Stop the services',
      run: async () => {
        await writeLeaveRecord(layout, record);
        await writeAtomically(layout.removed, `${name} has left ${scope}.\n`, 0o644);
        if (systemd) await asRoot('disableServices');
        await waitFor(terminal, stopper(layout, server, systemd), timeout);
        // Until its key expires, the member counts as down, which holds up maintenance. A failure costs only that ttl.
        if (isAnnounced && server)
          await withCluster(layout, (one) => one.deleteMemberKey(name)).catch(() => undefined);
      },
    },
    {
      title: `Set the configuration and etcd's data aside`,
      details: [layout.etc, layout.lib].map((folder) => join(folder, aside)),
      run: async () => {
        await setFilesAside(layout, record);
        await rm(adoptionFiles(layout).record, { force: true });
        await writeLeaveRecord(layout, { ...record, finished: true });
      },
    },
  ];
}

async function report({ layout, owner }: Host, record: LeaveRecord): Promise<string> {
  const { name, scope, standing, mayBeCopy, ownEtcd, server, aside } = record;
  const lines = [
    `\n${name} is out of service. Its configuration is in ${join(layout.etc, aside)}.`,
  ];
  if (standing === 'listed')
    lines.push(
      mayBeCopy
        ? `If this machine is a copy, cluster ${scope} needs no change. Otherwise remove ${name} there with tenurectl member remove.`
        : `If cluster ${scope} still lists it, run there: tenurectl member remove ${name}`,
    );
  if (standing !== 'last')
    lines.push(
      'Those files include credentials. To end them, run tenurectl rotate and rotate --finish in the cluster.',
    );
  if (standing === 'last' && !ownEtcd)
    lines.push(
      `The external etcd keeps the cluster's keys. To use its name again, run: tenurectl -d URL remove ${scope}`,
    );
  if (server !== undefined && (await exists(join(server.dataDir, 'PG_VERSION')))) {
    const { binDir, configDir, dataDir } = server;
    const waiting = standing === 'removed' ? [] : await marked(join(dataDir, 'pg_wal'), 'ready');
    if (waiting.length > 0)
      lines.push(
        `Warning: WAL from ${waiting.toSorted()[0]} on is not archived, so the backups may lack commits that ${dataDir} has.`,
      );
    const pgCtl = (...words: string[]): string =>
      `  ${shell(...asUser(owner.name), join(binDir, 'pg_ctl'), '-D', dataDir, ...words)}`;
    const config =
      configDir === dataDir ? [] : ['-o', shell(`--config-file=${configDir}/postgresql.conf`)];
    lines.push(
      `Its data are in ${dataDir}. To start them with plain PostgreSQL:\n`,
      pgCtl(...config, '-l', `${dataDir}/server.log`, 'start'),
    );
    if (await exists(join(dataDir, 'standby.signal')))
      lines.push(`${pgCtl('promote')}    # to accept writes`);
    lines.push('\nDrop the replication slots that it no longer needs, because they keep WAL.');
    if (standing !== 'last') lines.push(`Keep the clients of cluster ${scope} away from it.`);
  }
  return [...lines, 'You can now remove Tenure, or run init or join again.'].join('\n');
}
