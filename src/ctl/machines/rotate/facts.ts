/** What `tenurectl rotate` observes. */

import { messageOf } from '../../../base/errors.ts';
import { parseBoolean } from '../../../config/schema/values.ts';
import { upgradeProblem } from '../../../core/model/in-progress.ts';
import { isHeldBack } from '../../../core/model/replay-obstacle.ts';
import { asksForStandbyCluster, isDrill } from '../../../core/model/settings.ts';
import type { Cluster, Snapshot } from '../../../machines/cluster.ts';
import { LEAST_TTL_SECONDS } from '../../../machines/etcd/restart-rules.ts';
import { hostPort } from '../../../machines/layout.ts';
import { rotationOfRoles } from '../../../machines/postgres/role-passwords.ts';
import { isStandby, remoteSql } from '../../../machines/postgres/sql.ts';
import { askMachine, ROTATION } from '../../../machines/protocol.ts';
import { type Entry, vacated } from '../../../machines/registry.ts';
import {
  positionOf,
  type Rotation,
  type RotationStatus,
} from '../../../machines/rotation/record.ts';
import { isPrepared, removedHolders } from '../../../machines/rotation/registry-changes.ts';
import type { Machine } from '../../../machines/settings.ts';
import { askExchange } from '../../../machines/sites/inspect.ts';
import { isListening } from '../../../machines/system/own-address.ts';
import { etcdFollows } from '../../../machines/tls/handshakes.ts';

export interface MachineFacts {
  readonly name: string;
  readonly address: string;
  /** Its other addresses from which it connects. */
  readonly sources?: readonly string[] | undefined;
  readonly witness?: boolean;
  readonly voter: boolean;
  /** It has what it needs for the recorded CA. */
  readonly prepared: boolean;
  /** `off`: none of its ports answers, or it is locked out. `error`: it runs, and cannot take part. */
  readonly report: RotationStatus | 'off' | { readonly error: string };
  /** Absent: it has no etcd member, or the question has not come up. */
  readonly etcd?: 'current' | 'outdated' | 'unanswered';
}

export interface LoginCheck {
  readonly failures: readonly string[];
  readonly warnings: readonly string[];
  /** The machines whose PostgreSQL does not run, or has yet to replay the change as the plan said. */
  readonly exceptions: readonly string[];
}

export interface Facts {
  readonly rotation: Rotation | undefined;
  readonly machines: readonly MachineFacts[];
  /** States of the cluster in which no rotation begins or advances. */
  readonly obstacles: readonly string[];
  /** The leader's lease could run out while etcd restarts without a quorum. */
  readonly shortTtl?: boolean;
  readonly removedHolders: readonly string[];
  /** Running standbys whose replay is paused or delayed. */
  readonly lateStandbys: readonly string[];
  /** Running standbys with the tag `nostream`. */
  readonly archiveStandbys?: readonly string[];
  /** Database machines that run without their PostgreSQL, as one that waits for a clone does. */
  readonly stoppedServers?: readonly string[];
  /** Why a login with this machine's passwords and ca.crt fails. Tested once all machines have followed. */
  readonly loginFailure: string | null;
  /** `follows`: it has this site's present passwords, keys and CAs. Null: it cannot be asked. */
  readonly otherSite?: { readonly name: string; readonly follows: boolean | null };
  /** Absent until this command has tried the logins. */
  readonly logins?: LoginCheck | undefined;
  /** This command did not make the new passwords, but an interrupted one did. */
  readonly continued?: boolean;
}

export function hasFollowed({ report }: MachineFacts, rotation: Rotation): boolean {
  return report === 'off' || ('applied' in report && report.applied === positionOf(rotation));
}

export async function observe(cluster: Cluster): Promise<Facts> {
  const { machine } = cluster;
  const snapshot = await cluster.read();
  const { registry, view, members } = snapshot;
  const { rotation } = registry;
  const machines = await Promise.all(
    registry.machines.map((one) => observeMachine(machine, snapshot, one)),
  );
  const standbys = view.members.filter(({ name }) => name !== view.leader?.name);
  const running = standbys.filter(({ state }) => state === 'running');
  const namesOf = (all: readonly { name: string }[]): string[] => all.map(({ name }) => name);
  const facts = {
    rotation,
    machines,
    obstacles: obstaclesOf(snapshot, machines),
    shortTtl: view.config.kind === 'valid' && Number(view.config.values.ttl) < LEAST_TTL_SECONDS,
    removedHolders: removedHolders(registry),
    lateStandbys: namesOf(running.filter(({ tenure }) => isHeldBack(tenure?.replay))),
    archiveStandbys: namesOf(running.filter(({ tags }) => tags.nostream)),
    stoppedServers: namesOf(standbys.filter((one) => !running.includes(one))),
    loginFailure: null,
    ...(registry.site && {
      otherSite: { name: registry.site.other.scope, follows: await siteFollows(machine, snapshot) },
    }),
  };
  if (!rotation || !machines.every((one) => hasFollowed(one, rotation))) return facts;
  const withEtcd = machines.map(async (one): Promise<MachineFacts> => {
    const isMember = members.some(({ address }) => address === one.address);
    if (!rotation.authority || !isMember || one.report === 'off') return one;
    const follows = await etcdFollows(machine, one.address, rotation.authority);
    return { ...one, etcd: follows === null ? 'unanswered' : follows ? 'current' : 'outdated' };
  });
  return {
    ...facts,
    machines: await Promise.all(withEtcd),
    loginFailure: await tryLogins(machine, snapshot, rotation, machines),
  };
}

async function siteFollows(machine: Machine, snapshot: Snapshot): Promise<boolean | null> {
  const found = await askExchange(machine, snapshot).catch(() => null);
  // The leader's tenure-machine is waited for anyway, and may only be restarting.
  if (found === null) return false;
  return found.other === null ? null : found.other.followed === found.own.stamp;
}

async function observeMachine(
  machine: Machine,
  { registry, voters }: Snapshot,
  entry: Entry,
): Promise<MachineFacts> {
  const { name, address, sources, witness } = entry;
  const authority = registry.rotation?.authority;
  // An external etcd still admits a machine that has missed everything.
  const prepared =
    !machine.cluster.own_etcd || (authority !== undefined && isPrepared(entry, authority));
  const facts = { name, address, sources, witness, voter: voters.includes(address), prepared };
  const answer = await askMachine(machine, address, ROTATION, {});
  if (answer.known) return { ...facts, report: answer.value };
  if (authority && authority.phase !== 'open' && !prepared) return { ...facts, report: 'off' };
  const { machine: own, rest, postgres, etcdClient } = machine.ports;
  const open = await Promise.all(
    [own, rest, postgres, etcdClient].map((port) => isListening(machine, address, port)),
  );
  const error = `it runs, but its tenure-machine does not answer (${answer.why})`;
  return { ...facts, report: open.includes(true) ? { error } : 'off' };
}

function obstaclesOf(
  { view, members, registry }: Snapshot,
  machines: readonly MachineFacts[],
): string[] {
  const values = view.config.kind === 'valid' ? view.config.values : {};
  const leader = machines.find(({ name }) => name === view.leader?.name);
  const known = [...machines.map(({ name }) => name), ...vacated(registry, 'name')];
  const found = [
    (leader === undefined || leader.report === 'off') && 'the cluster has no running primary',
    parseBoolean(values.pause) === true && 'the cluster is paused; run tenurectl resume',
    (asksForStandbyCluster(values.standby_cluster) || isDrill(values)) &&
      (registry.site
        ? `this is the standby site, whose passwords follow a rotation at ${registry.site.other.scope}; its own CA can be replaced while it is the primary site`
        : 'a standby cluster has the roles of its source, and cannot change their passwords'),
    members.some(({ address }) => vacated(registry, 'address').includes(address)) &&
      'etcd still has the member of a removed machine',
    upgradeProblem(view),
    ...view.members.map(
      ({ name }) =>
        !known.includes(name) &&
        `the member ${name} was not set up by join, and would be locked out`,
    ),
  ];
  return found.filter((one) => typeof one === 'string');
}

/** At the primary, and through every running HAProxy and PgBouncer. */
async function tryLogins(
  machine: Machine,
  { view }: Snapshot,
  rotation: Rotation,
  machines: readonly MachineFacts[],
): Promise<string | null> {
  // The rotation also repairs previous passwords that do not work.
  if (rotation.passwords === 'prepare' || rotation.passwords === 'accept') return null;
  const { postgres, primary, pgbouncer } = machine.ports;
  const attempt = async (address: string, port: number): Promise<void> => {
    if (port !== postgres && !(await isListening(machine, address, port))) return;
    const sql = await remoteSql(machine, address, port);
    if (await isStandby(sql)) throw new Error('it leads to a standby');
    if (port === postgres && (await rotationOfRoles(machine, sql)) < rotation.id)
      throw new Error('the roles have their previous passwords');
  };
  for (const { name, address } of machines.filter(({ report }) => report !== 'off')) {
    const ports = [primary, ...(machine.cluster.pgbouncer ? [pgbouncer] : [])];
    for (const port of name === view.leader?.name ? [postgres, ...ports] : ports) {
      const failure = await attempt(address, port).then(() => null, messageOf);
      if (failure !== null) return `${hostPort(address, port)}: ${failure}`;
    }
  }
  return null;
}
