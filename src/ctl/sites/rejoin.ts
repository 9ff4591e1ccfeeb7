/** `tenurectl rejoin-site`: makes this site stream from the primary site, by a rewind or a clone if need be. */

import { randomUUID } from 'node:crypto';
import { asUser } from '../../base/system-commands.ts';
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
import { stateOf } from '../../peers/member-status.ts';
import { serverAdvice } from '../../postgres/requirements/packages.ts';
import { CtlError } from '../../procedures/errors.ts';
import { JobFailures } from '../../procedures/job-failures.ts';
import type { ProcedureOptions } from '../../procedures/procedure.ts';
import { confirmName } from '../../procedures/runner.ts';
import { type Awaited, refuseProblems, waitFor } from '../../procedures/step-list.ts';
import { askContact, findContact, tokenFrom } from '../machines/setup/contact.ts';
import { exchange, type Sites, takeTransition } from './access.ts';
import { stopSite } from './promote.ts';
import { askMembers } from './rejoin-members.ts';
import {
  awaitedMember,
  type Course,
  courseOf,
  isJobFailure,
  nextStep,
  type RejoinFacts,
  type RejoinStep,
  type States,
} from './rejoin-next-step.ts';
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
  const { drill } = site;
  const mustClone = options.clone === true || isOtherSystem;
  const course = courseOf(own, relation, { mustClone, hadDrill: drill === true });
  const { onlyWaits } = course;
  const clones = course.actions.includes('clone');
  // All that a drill has written is given up, so no member is asked what it has.
  const members =
    onlyWaits || drill ? [] : await askMembers(machine, snapshot.registry, own.server, primary);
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
      ...(clones ? releaseRefusals(snapshot.view.members) : []),
    ]);
  }
  if (options.dryRun) return terminal.say('This was a dry run; nothing was changed.');
  if (!onlyWaits && !options.force) {
    await confirmName(session, `Let ${scope} follow ${status.name}?`);
    await refuseUnplannedLoss(sites, drill ? null : members);
  }
  const { replaced } = await carryOut(sites, course, source, options);
  await reportEnd(sites, replaced !== null);
}

/** @returns the course at its end */
async function carryOut(
  sites: Sites,
  planned: Course,
  source: Source,
  options: RejoinOptions,
): Promise<Course> {
  let course = planned;
  for (;;) {
    const step = await awaitStep(sites, course, options.timeout);
    if (step.kind === 'stop') throw new CtlError(step.why);
    if (step.kind !== 'act') return course;
    if (step.why !== undefined) sites.session.terminal.say(step.why);
    if (step.action === 'stop-drill') await stopSite(sites, 'rejoin-site');
    else if (step.action === 'follow') await follow(sites);
    else course = { ...course, replaced: await orderClone(sites, source, options.deleteFirst) };
    course = { ...course, actions: course.actions.slice(1) };
  }
}

/** Observes until the next step is not a wait. */
async function awaitStep(sites: Sites, course: Course, timeout: number): Promise<RejoinStep> {
  const failures = new JobFailures();
  const last: { step: RejoinStep } = { step: { kind: 'done' } };
  const check = async (): Promise<Awaited> => {
    last.step = nextStep(await observe(sites, course, failures), course);
    return last.step.kind === 'wait' ? last.step.awaited : null;
  };
  await waitFor(sites.session.terminal, check, timeout);
  return last.step;
}

async function observe(sites: Sites, course: Course, failures: JobFailures): Promise<RejoinFacts> {
  if (course.actions.length > 0) {
    const { members } = (await sites.cluster.read()).view;
    return { primary: members.find(({ role }) => role === 'primary')?.name };
  }
  const awaited = awaitedMember(await statesOf(sites), course);
  const failure = isJobFailure(awaited) ? awaited : undefined;
  const lastingFailure = failures.note(failure, sites.session.clock.now());
  if (awaited !== null && lastingFailure === null) return { awaited };
  const { status, own } = await exchange(sites);
  const link = { why: status.why, leaderStreams: own.server?.streamsOn != null };
  return { awaited, lastingFailure, link };
}

/**
 * A clone replaces this site's data, so everything is checked again just before it is ordered. If the primary site was
 * lost meanwhile, this site has the only copy. A daemon of a refused release might delete its data at once, before
 * this site has a new copy.
 * @returns the start times of the servers that the clone is to replace
 */
async function orderClone(
  sites: Sites,
  source: Source,
  deleteFirst?: boolean,
): Promise<Course['replaced']> {
  const { session, cluster, site } = sites;
  if (primaryToFollow(await exchange(sites)).system !== source.system)
    throw new CtlError(`${site.other.scope} has changed its data meanwhile; run the command again`);
  refuseProblems(session.terminal, releaseRefusals((await cluster.read()).view.members));
  const states = await statesOf(sites);
  await requestCopy(cluster, source, deleteFirst);
  return states.flatMap(([, live]) =>
    typeof live === 'string' ? [] : [live.postmaster_start_time],
  );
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

async function follow(sites: Sites): Promise<void> {
  const section = followingSection(sites.site.other, sites.cluster.machine.ports.postgres);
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

async function statesOf({ session }: Sites): Promise<States> {
  const { members } = await session.store.read();
  return await Promise.all(
    members.map(async (one) => [one.name, await stateOf(session, one)] as const),
  );
}
