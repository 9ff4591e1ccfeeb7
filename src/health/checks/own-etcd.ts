/** Whether the etcd that `init` set up has all its members, with the same data. */

import { fixedIn } from '../../base/program-versions.ts';
import { logCommand, serviceCommand, sudo } from '../../base/system-commands.ts';
import { ETCD_DISK } from '../../protocol/machine-services.ts';
import { type OwnEtcdFacts, type Results, step } from '../facts.ts';

const VOTERS = 3;
const LOGS = logCommand('tenure-etcd', 'tenure-machine');
const RESTART = serviceCommand('restart', 'tenure-etcd', 'tenure-machine');
const REBUILD = step(
  `If the quorum is lost for good, or the machines have new addresses, run ${sudo('tenurectl recover')} on a surviving database machine. If none is left, run ${sudo('tenurectl init --restore-from')} on a new one.`,
);

type Machines = OwnEtcdFacts['machines'];

const names = (machines: Machines): string => machines.map(({ name }) => name).join(', ');

export function* checkOwnEtcd({ quorum, machines }: OwnEtcdFacts): Results {
  const voters = machines.filter(({ voter }) => voter);
  if (quorum) yield* checkMembership(machines);
  else if (quorum === null)
    yield {
      member: null,
      reason: 'etcd has a quorum, but tenurectl could not read its list of members',
    };
  else
    yield {
      id: 'etcd.no-quorum',
      severity: 'error',
      member: null,
      problem: `No quorum of etcd's voters (${names(voters)}) can be reached.`,
      impact: 'Without a quorum there is no failover, and no etcd member can be replaced.',
      remedy: [
        step('Start or reconnect the voters that are down, and read their logs', LOGS),
        REBUILD,
      ],
    };
  for (const { name, fault } of machines)
    if (fault?.startsWith(ETCD_DISK))
      yield {
        id: 'etcd.data-lost',
        severity: 'error',
        member: null,
        problem: `On ${name}, ${fault}.`,
        impact: 'That etcd member waits for its disk. Nothing is replaced or deleted meanwhile.',
        remedy: [
          step(`The member starts by itself once the disk is usable. On ${name}, see`, LOGS),
        ],
      };
    else if (fault !== null)
      yield {
        id: 'etcd.data-lost',
        severity: 'error',
        member: null,
        problem: `On ${name}, ${fault}.`,
        impact: 'That etcd member does not start until it is replaced.',
        remedy: [
          step(`tenure-machine on ${name} replaces it once the others have a quorum; see`, LOGS),
          REBUILD,
        ],
      };
  const differing = machines.filter(({ differs }) => differs);
  if (differing.length > 0)
    yield {
      id: 'etcd.members-differ',
      severity: 'error',
      member: null,
      problem: `etcd's data on ${names(differing)} differ from another member's.`,
      impact: 'Daemons can read different leader keys, so two primaries can accept writes.',
      remedy: [
        step(
          'tenure-machine replaces a member that the majority contradicts. On every machine, run',
          serviceCommand('restart', 'tenure-machine'),
        ),
        step('If the difference stays, stop tenure@main on all machines but the primary.'),
        REBUILD,
      ],
    };
  const unsafe = machines.filter(({ unsafeVersion }) => unsafeVersion !== null);
  if (unsafe.length > 0)
    yield {
      id: 'etcd.version',
      severity: 'warning',
      member: null,
      problem: `etcd ${unsafe[0]?.unsafeVersion} on ${names(unsafe)} can revoke live leases after a member was frozen.`,
      impact: 'A second primary can be elected if the first does not answer over REST.',
      remedy: [
        step(`Upgrade to etcd ${fixedIn('revokesLiveLeases')} or later, on one machine at a time.`),
      ],
    };
}

function* checkMembership(machines: Machines): Results {
  const voters = machines.filter(({ voter }) => voter);
  const wanted = machines.length >= VOTERS ? VOTERS : 1;
  if (voters.length < wanted || voters.length === 2) {
    const causes = machines.flatMap(({ name, learner, compared, problems }) => [
      ...(learner && !compared ? [` The learner on ${name} does not answer.`] : []),
      ...problems.map((problem) => ` tenure-machine on ${name}: ${problem}.`),
    ]);
    yield {
      id: 'etcd.voters',
      severity: 'error',
      member: null,
      problem: `etcd should have ${wanted === 1 ? 'one voter' : `${wanted} voters`}, but has ${voters.length} (${names(voters)}).${causes.join('')}`,
      impact: "The loss of a voter's machine stops etcd, and then the primary.",
      remedy: [
        step('Unless a member is being added just now, look for the cause on each machine', LOGS),
        step('After removing it, let the machines without a voter try again', RESTART),
      ],
    };
  }
  for (const { name, voter, learner, compared } of machines)
    if ((voter || learner) && !compared)
      yield {
        member: null,
        reason: `the etcd member on ${name} gave no answer in time, so its data were not compared`,
      };
}
