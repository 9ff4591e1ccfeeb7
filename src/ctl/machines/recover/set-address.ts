/** `tenurectl member set-address`: gives this machine a new address while the others keep the cluster running. */
import { isIP } from 'node:net';
import { clock } from '../../../base/clock.ts';
import { messageOf } from '../../../base/errors.ts';
import { serviceCommand } from '../../../base/system-commands.ts';
import { type Cluster, withCluster } from '../../../machines/cluster.ts';
import { httpsUrl } from '../../../machines/layout.ts';
import { changeAddresses, replaceAddresses } from '../../../machines/recovery/addresses.ts';
import { holdText, readHold, releaseHold } from '../../../machines/recovery/hold.ts';
import { runsPrimary } from '../../../machines/recovery/report.ts';
import { readMachine } from '../../../machines/settings.ts';
import { lacksAddress } from '../../../machines/system/address-wait.ts';
import { answersWithOwnKey, hasAddress } from '../../../machines/system/own-address.ts';
import { refuseProblems, runSteps, type Step } from '../../../procedures/step-list.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import type { ProcedureFlags } from '../arguments.ts';
import { addressFrom } from '../option-values.ts';
import * as ready from '../readiness.ts';
import { hostFrom, startServices } from '../setup/install.ts';
import { holdOwnMachine, lockMachine } from './own-machine.ts';

export async function setAddress(
  text: string,
  options: ProcedureFlags,
  terminal: Terminal,
): Promise<void> {
  const address = addressFrom(text);
  const host = { ...(await hostFrom(options, terminal, [])), timeout: options.timeout };
  const { layout } = host;
  const machine = await readMachine(layout);
  const { name, address: former, witness } = machine;
  await lockMachine(machine);
  const earlier = await readHold(layout);
  const [begun] = earlier?.survivors ?? [];
  if (earlier && (earlier.command === 'recover' || begun?.address !== address))
    throw new Error(`${holdText(earlier)}, with the same arguments`);
  const moves = address !== former;
  if (moves && earlier === null) {
    if ((await lacksAddress(machine)) && (await answersWithOwnKey(machine)))
      throw new Error(
        `${name} still answers at ${former}, so this machine is a copy. To add it to the cluster, run tenurectl leave --local, and then tenurectl join`,
      );
    refuseProblems(
      terminal,
      await withCluster(layout, (cluster) => problemsOf(cluster, address, terminal)),
    );
    const question = `Change the address of ${name} from ${former} to ${address}? Its services restart.`;
    if (!options.force && !options.dryRun && !(await terminal.confirm(question)))
      throw new Error('nothing was changed');
  }
  const time = earlier?.time ?? clock.wall().getTime();
  const change: Step[] = [
    {
      title: `Stop etcd and PostgreSQL on ${name}`,
      run: () =>
        holdOwnMachine(machine, {
          command: 'member set-address',
          by: name,
          time,
          survivors: [{ name, address }],
        }),
    },
    ready.waitStep(host, `Tell the cluster that ${name} is at ${address}`, announces(address)),
    {
      title: "Issue the certificates, and change this machine's files",
      run: () => changeAddresses({ ...machine, address }, [{ former, address }], time),
    },
  ];
  const database = [ready.postgresRuns, ready.proxyReachesPrimary, ready.poolerReachesPrimary];
  const steps = [
    ...(moves ? change : []),
    {
      title: 'Start the services',
      run: () => releaseHold(layout, time).then(() => startServices(host, machine)),
    },
    ready.waitStep(
      host,
      'Wait for the cluster',
      ready.ownEtcdRuns,
      ready.etcdRests,
      ready.machinesAgree,
      ...(witness ? [] : database),
    ),
  ];
  if (await runSteps(terminal, steps, options.dryRun))
    await withCluster(layout, (cluster) => ready.report(terminal, cluster));
}

async function problemsOf(
  cluster: Cluster,
  address: string,
  terminal: Terminal,
): Promise<string[]> {
  const { name, address: former } = cluster.machine;
  const recover = `tenurectl recover --address ${name}=${address}`;
  const snapshot = await cluster.read().catch((cause: unknown) => {
    throw new Error(`${messageOf(cause)}. Without a quorum, use ${recover}`, { cause });
  });
  const owner = snapshot.registry.machines.find(
    (one) => one.address === address && one.name !== name,
  );
  const voters = (await cluster.observeEtcd(snapshot)).members.filter(({ learner }) => !learner);
  const left = voters.filter((one) => one.healthy && one.address !== former);
  const config = JSON.stringify(snapshot.view.config);
  if (replaceAddresses(config, [{ former, address }]) !== config)
    terminal.warn(
      `Warning: the dynamic configuration names ${former}; correct it with tenurectl edit-config.`,
    );
  return [
    !(await hasAddress(cluster.machine, address)) && `${address} is not an address of this machine`,
    isIP(address) !== isIP(former) && `${name} cannot change between IPv4 and IPv6`,
    owner && `${owner.name} has the address ${address}`,
    (await runsPrimary(cluster.machine)) &&
      `${name} is the primary; run tenurectl switchover, or ${serviceCommand('stop', 'tenure@main')}`,
    voters.length > 0 &&
      2 * left.length <= voters.length &&
      `etcd has no quorum without ${name}; start its other voters or, if there are none, stop tenure-etcd and run ${recover}`,
  ].filter((one) => typeof one === 'string');
}

const announces =
  (address: string): ready.Condition =>
  async (cluster, { members, voters }) => {
    const { name, address: former, ports } = cluster.machine;
    await cluster.update(({ registry }) => ({
      ...registry,
      machines: registry.machines.map((one) => (one.name === name ? { ...one, address } : one)),
    }));
    const own = members.find((one) => one.address === former);
    const url = cluster.etcdUrl(voters.find((one) => one !== former) ?? '');
    // Most releases of etcd list a learner as a voter after an update. tenure-machine adds a new one.
    if (own?.learner) await cluster.etcd.remove(url, own.id);
    else if (own) await cluster.etcd.setPeerUrl(url, own.id, httpsUrl(address, ports.etcdPeer));
    return null;
  };
