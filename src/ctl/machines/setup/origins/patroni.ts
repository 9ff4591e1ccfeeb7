/** `tenurectl init --adopt` on a member of a running cluster, which Patroni or a hand-written Tenure manages. */
import type { Former } from '../../../../machines/adoption/files.ts';
import { hostPort, portsOf } from '../../../../machines/layout.ts';
import { type Machine, machineOf } from '../../../../machines/settings.ts';
import { refuseProblems } from '../../../../procedures/step-list.ts';
import { reportText } from '../../adopt/plan-text.ts';
import { freePorts } from '../../adopt/ports.ts';
import {
  adoptionProblems,
  memberIdentity,
  memberSteps,
  recordFormerStep,
} from '../../adopt/prepare.ts';
import { adoptedCluster } from '../../adopt/settings.ts';
import { survey } from '../../adopt/survey.ts';
import type { InitOptions } from '../../arguments.ts';
import { occupyPorts, programProblems, warnAboutEtcd } from '../checks.ts';
import { externalEtcdFrom, inspectExternalEtcd } from '../external-etcd.ts';
import { clusterFrom } from '../first-machine.ts';
import { secretsStep } from '../first-secrets.ts';
import type { Host } from '../install.ts';
import type { Plan } from './steps.ts';

function refuseNewSettings(options: InitOptions): void {
  const given = Object.entries({
    '--pgbouncer': options.pgbouncer,
    '--backup-repository': options.backupRepository,
    '--secrets-file': options.secretsFile,
    '--client-networks': options.clientNetworks,
    '--dns-name': options.dnsName,
  }).flatMap(([option, value]) => (value === undefined ? [] : option));
  if (given.length > 0)
    throw new Error(
      `${given.join(', ')}: a running cluster is adopted with its own settings; change them afterwards with tenurectl edit-config`,
    );
}

export function resumeFromPatroni(host: Host, machine: Machine): Plan {
  return { machine, steps: memberSteps(host, machine) };
}

export async function fromPatroni(host: Host, options: InitOptions, former: Former): Promise<Plan> {
  const { layout, owner, terminal } = host;
  const usual = clusterFrom(host, options);
  refuseNewSettings(options);
  const external = await externalEtcdFrom(options);
  const found = await survey(former, owner.name);
  const { scope, namespace } = found.config;
  const identity = memberIdentity(found, options);
  const etcd =
    external &&
    (await inspectExternalEtcd(external, scope, { namespace, system: found.server.system }));
  const others = found.members.flatMap(
    ({ name, address }) => (name !== identity.name && address) || [],
  );
  const cluster = {
    ...usual,
    ...adoptedCluster(found, etcd?.hasCluster === true),
    ports: await freePorts(portsOf(usual), identity.address, others),
    // etcd's roles may grant no other keys.
    namespace: external ? namespace : undefined,
  };
  const ownHost = hostPort(identity.address, portsOf(cluster).etcdClient);
  const etcd3 = external?.etcd3 ?? { hosts: [ownHost], protocol: 'https' };
  const machine = machineOf(layout, {
    scope,
    ...identity,
    first: true,
    witness: false,
    peers: [],
    etcd3,
    cluster,
  });
  const ports = await occupyPorts(machine, false);
  for (const server of ports.servers) server.close();
  const problems = [
    ...(await adoptionProblems(host, machine, found)),
    ...(await programProblems(machine, null)),
    ...ports.problems,
    ...(etcd?.problems ?? []),
  ];
  terminal.say(
    `${reportText(found, machine)}\nObstacles${problems.length === 0 ? ': none\n' : ''}`,
  );
  // They belong to the report, which may go into a file.
  refuseProblems({ warn: (line) => terminal.say(line) }, problems);
  await warnAboutEtcd(machine, host);
  const steps = [
    recordFormerStep(host, machine, found),
    secretsStep(host, machine, external, true),
    ...memberSteps(host, machine, found),
  ];
  return { machine, steps };
}
