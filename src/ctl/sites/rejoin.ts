/** `tenurectl rejoin-site`: makes this site stream from the primary site, by a rewind or a clone if need be. */

import { randomUUID } from 'node:crypto';
import { asUser } from '../../base/system-commands.ts';
import type { Tree } from '../../config/merge.ts';
import { isPaused } from '../../core/model/cluster.ts';
import { releaseRefusals } from '../../core/model/release.ts';
import { shell } from '../../health/remedies.ts';
import { type Cluster, keysOfMachine, type Snapshot } from '../../machines/cluster.ts';
import { askMachine } from '../../machines/protocol.ts';
import { SITE_JOIN } from '../../machines/sites/admission.ts';
import { relationOf } from '../../machines/sites/link.ts';
import { followingSection } from '../../machines/sites/link-keys.ts';
import { COMMITS, HAS_VERSION } from '../../machines/sites/local-data.ts';
import { describeSite, type Server } from '../../machines/sites/report.ts';
import { changeSite, roleAt } from '../../machines/sites/role-store.ts';
import { type Role, rejoin } from '../../machines/sites/roles.ts';
import { type State, stateOf } from '../../peers/member-status.ts';
import { serverAdvice } from '../../postgres/requirements/packages.ts';
import { CtlError } from '../../procedures/errors.ts';
import { JobFailures, jobFailureOf } from '../../procedures/job-failures.ts';
import type { ProcedureOptions } from '../../procedures/procedure.ts';
import { confirmName } from '../../procedures/runner.ts';
import { type Awaited, refuseProblems, waitFor } from '../../procedures/step-list.ts';
import { askContact, findContact, tokenFrom } from '../machines/setup/contact.ts';
import { exchange, type Sites, takeTransition } from './access.ts';
import { stopSite } from './promote.ts';
import { askMembers } from './rejoin-members.ts';
import {
  absenceRefusals,
  changeSincePlan,
  type MemberWal,
  planLines,
  primaryToFollow,
} from './rejoin-plan.ts';

export interface RejoinOptions extends ProcedureOptions {
  readonly clone?: boolean;
  readonly ignoreAbsent?: boolean;
  readonly deleteFirst?: boolean;
  readonly binDir?: string;
  readonly with?: string;
  readonly token?: string;
  readonly tokenFile?: string;
}

type Source = Pick<Server, 'system' | 'version'> & { readonly binDir: string | undefined };

const acceptsNoWrites = (role: Role | null): boolean => role === 'standby' || role === 'stopped';

export async function rejoinSite(given: Sites, options: RejoinOptions): Promise<void> {
  const { session, cluster } = given;
  const { terminal, scope } = session;
  const { machine } = cluster;
  if (options.with !== undefined)
    await renewLink(cluster, options.with, await tokenFrom(terminal, options));
  const snapshot = await cluster.read();
  const site = snapshot.registry.site ?? given.site;
  const sites = { ...given, site };
  if (isPaused(snapshot.view)) throw new CtlError('this site is paused; run tenurectl resume');
  const found = await exchange(sites);
  const primary = primaryToFollow(found);
  const source = { system: primary.system, version: primary.version, binDir: options.binDir };
  const { own, status } = found;
  const relation = own.server && relationOf(own.server, primary);
  const { initialize } = snapshot.view;
  const isOtherSystem =
    initialize.kind === 'initialized' && initialize.systemIdentifier !== primary.system;
  const clones = options.clone === true || isOtherSystem || relation?.kind === 'needs-clone';
  // The site follows already, either because an interrupted run has made it so or because nothing was wrong.
  const onlyWaits = own.following && !clones && relation?.kind !== 'diverged';
  // All that a drill has written is given up, so no member is asked what it has.
  const { drill } = site;
  const members =
    onlyWaits || drill ? [] : await askMembers(machine, snapshot.registry, own.server, primary);
  // A daemon of a refused release might delete its data before this site has a new copy.
  const outdated = async (): Promise<string[]> =>
    releaseRefusals((await cluster.read()).view.members);
  if (!onlyWaits) {
    const commits =
      relation?.kind === 'diverged' && !drill
        ? await askMachine(machine, own.speaker, COMMITS, relation.own)
        : null;
    const { deleteFirst } = options;
    const dump = dumpCommand(machine);
    const situation = { scope, other: status.name, relation, commits, members, clones, drill };
    for (const line of planLines({ ...situation, dump, deleteFirst })) terminal.say(line);
    refuseProblems(terminal, [
      // At a site that follows already, a returning member is rewound whatever this command does.
      ...(own.following || options.ignoreAbsent ? [] : absenceRefusals(members)),
      ...(clones ? await missingVersions(cluster, snapshot, source) : []),
      ...(clones ? await outdated() : []),
    ]);
  }
  if (options.dryRun) return terminal.say('This was a dry run; nothing was changed.');
  if (!onlyWaits && !options.force) {
    await confirmName(session, `Let ${scope} follow ${status.name}?`);
    await refuseUnplannedLoss(sites, drill ? null : members);
  }
  if (own.role === 'drill') await stopDrill(sites, options.timeout);
  const section = followingSection(site.other, machine.ports.postgres);
  // The start times of the servers that a clone is to replace. The set stays empty unless a clone is ordered.
  const former = new Set<string | undefined>();
  const clone = async (): Promise<void> => {
    // Check the primary site again. If it was lost meanwhile, this site has the only copy of the data.
    if (primaryToFollow(await exchange(sites)).system !== source.system)
      throw new CtlError(`${status.name} has changed its data meanwhile; run the command again`);
    refuseProblems(terminal, await outdated());
    for (const [, live] of await statesOf(sites))
      if (typeof live !== 'string') former.add(live.postmaster_start_time);
    await requestCopy(cluster, source, options.deleteFirst);
  };
  if (clones) await clone();
  if (!own.following) await follow(sites, section);
  // A failed rewind is followed by a clone only if the plan has announced that, because a clone replaces the data.
  const mayClone = !onlyWaits && (relation?.kind !== 'follows' || drill === true);
  await awaitStreaming(sites, former, mayClone ? clone : null, options.timeout);
  await reportEnd(sites, former.size > 0);
}

function dumpCommand({ layout, ports, cluster, scope }: Cluster['machine']): string {
  const server = ['-h', layout.sockets, '-p', String(ports.postgres)];
  return `${shell(...asUser(cluster.roles.superuser), 'pg_dumpall', ...server)} > ${scope}.sql`;
}

async function reportEnd({ session, cluster, site }: Sites, wasCloned: boolean): Promise<void> {
  const { terminal, scope } = session;
  const { view, registry } = await cluster.read();
  const afterClone = wasCloned ? ' If its old data prevent that, run tenurectl reinit.' : '';
  for (const { name, witness } of registry.machines)
    if (!witness && !view.members.some((one) => one.name === name))
      terminal.say(`${name} is off. It follows when it returns.${afterClone}`);
  terminal.say(`${scope} is the standby site, and streams from ${site.other.scope}.`);
}

/**
 * Checks the plan again after the confirmation, which may have taken long. Meanwhile a member may have returned with
 * commits of its own, or the other site may have been lost.
 * @param planned null if the plan gives up whatever the members have
 */
async function refuseUnplannedLoss(
  sites: Sites,
  planned: readonly MemberWal[] | null,
): Promise<void> {
  const { cluster } = sites;
  const found = await exchange(sites);
  const primary = primaryToFollow(found);
  if (planned === null) return;
  const { registry } = await cluster.read();
  const members = await askMembers(cluster.machine, registry, found.own.server, primary);
  const change = changeSincePlan(planned, members);
  if (change !== null) throw new CtlError(change);
}

/** The drill's settings keep its WAL out of the archive, so they stay until its primary has shut down. */
async function stopDrill(sites: Sites, timeout: number): Promise<void> {
  await stopSite(sites, 'rejoin-site');
  const check = async (): Promise<Awaited> => {
    const { members } = (await sites.cluster.read()).view;
    const primary = members.find(({ role }) => role === 'primary');
    return primary ? `${primary.name} is shutting down` : null;
  };
  await waitFor(sites.session.terminal, check, timeout);
}

async function follow(sites: Sites, section: Tree): Promise<void> {
  const before = await sites.cluster.read();
  // Another run of this command was faster.
  if (roleAt(before) === 'standby') return;
  const { other } = await exchange(sites);
  const heard = { other, otherWrites: true };
  if (!(await takeTransition(sites, rejoin(section), 'rejoin-site', before, heard)))
    throw new CtlError(
      `this site still has a primary, or ${sites.site.other.scope} no longer answers as the primary site; run the command again`,
    );
}

/** @param clone is called if the leader's rewind keeps failing */
async function awaitStreaming(
  sites: Sites,
  former: ReadonlySet<string | undefined>,
  clone: (() => Promise<void>) | null,
  timeout: number,
): Promise<void> {
  const { clock, terminal } = sites.session;
  const failures = new JobFailures();
  let refusal: string | undefined;
  const check = async (): Promise<Awaited> => {
    const awaited = await awaitedOf(sites, former);
    const isFailure = typeof awaited === 'object' && awaited !== null && 'attempt' in awaited;
    if (!isFailure || former.size > 0) return awaited;
    const lasting = failures.note(awaited, clock.now());
    if (lasting === null) return awaited.why;
    const leaderStreams = (await exchange(sites)).own.server?.streamsOn != null;
    if (leaderStreams || clone === null) {
      const remedy = leaderStreams ? 'that member, run tenurectl reinit' : 'the site, add --clone';
      refusal = `${lasting}. To clone ${remedy}`;
      return null;
    }
    terminal.say(`Cloning instead, because ${lasting}`);
    await clone();
    return 'the members are preparing their clones';
  };
  await waitFor(terminal, check, timeout);
  if (refusal !== undefined) throw new CtlError(refusal);
}

/**
 * Introduces the sites to each other again when they no longer know each other's keys, as after a rotation while one
 * was off.
 */
async function renewLink(cluster: Cluster, target: string, token: string): Promise<void> {
  const snapshot = await cluster.read();
  const { registry } = snapshot;
  if (!acceptsNoWrites(roleAt(snapshot)))
    throw new CtlError(
      'this site accepts writes; to give up its commits, run tenurectl demote-cluster',
    );
  const contact = await findContact(target, token);
  const body = { site: await describeSite(cluster.machine, registry), returns: true };
  const { report } = await askContact(contact, SITE_JOIN, body);
  await changeSite(cluster, (site) => ({ ...site, other: report.description, term: 0 }));
}

/**
 * Names the machines that lack the primary site's PostgreSQL version. A machine that is off is left out: it checks that
 * when it returns, and keeps its data until the version is installed.
 */
async function missingVersions(
  { machine }: Cluster,
  { registry }: Snapshot,
  { version, binDir }: Source,
): Promise<string[]> {
  const checks = registry.machines
    .filter(({ witness }) => !witness)
    .map(async ({ name, address }) => {
      const has = await askMachine(machine, address, HAS_VERSION, { version, binDir });
      return has.known && !has.value
        ? `${name} lacks PostgreSQL ${version}: ${serverAdvice(version)}`
        : [];
    });
  return (await Promise.all(checks)).flat();
}

/** Orders every member to clone the primary site. The same transaction deletes etcd's keys about the former data. */
async function requestCopy(cluster: Cluster, source: Source, deleteFirst?: boolean): Promise<void> {
  const keys = keysOfMachine(cluster.machine);
  const id = randomUUID();
  const outdated = [keys.status, keys.sync, keys.history, keys.handover, keys.floor, keys.demotion];
  await cluster.update(
    (snapshot) => {
      const { registry, view } = snapshot;
      const { site, machines } = registry;
      if (!site || !acceptsNoWrites(roleAt(snapshot)))
        throw new CtlError('this site was promoted meanwhile');
      // The leader has the most WAL, so its data are replaced last.
      const rank = (name: string): number => Number(name === view.leader?.name);
      const members = machines
        .flatMap(({ name, witness }) => (witness ? [] : name))
        .sort((a, b) => rank(a) - rank(b));
      return { ...registry, site: { ...site, copy: { id, ...source, deleteFirst, members } } };
    },
    () => ({
      ...Object.fromEntries(outdated.map((key) => [key, null])),
      [keys.initialize]: source.system,
    }),
  );
}

async function statesOf({ session }: Sites): Promise<(readonly [string, State | string])[]> {
  const { members } = await session.store.read();
  return await Promise.all(
    members.map(async (one) => [one.name, await stateOf(session, one)] as const),
  );
}

/** @param former the start times of the servers whose data are to be deleted */
async function awaitedOf(sites: Sites, former: ReadonlySet<string | undefined>): Promise<Awaited> {
  const states = await statesOf(sites);
  for (const [name, live] of states) {
    const job = typeof live === 'string' ? null : live.tenure?.job;
    if (job?.outcome === null)
      return { busy: `the ${job.kind} of ${name} is running (${job.phase})` };
  }
  for (const [name, live] of states) {
    if (typeof live === 'string') return `the daemon of ${name} does not answer (${live})`;
    // A delayed standby streams only once it has replayed the WAL that it has.
    const streams = live.replication_state === 'streaming' || live.tags?.nofailover === true;
    if (live.state === 'running' && streams && !former.has(live.postmaster_start_time)) continue;
    const why = live.role === 'uninitialized' ? 'its clone begins within a ttl' : live.tenure?.why;
    return jobFailureOf(name, live) ?? `${name} does not stream yet: ${why}`;
  }
  return (await exchange(sites)).status.why;
}
