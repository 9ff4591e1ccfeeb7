/** Collects the facts for a site switchover from both etcds and the members. */

import { lookup } from 'node:dns/promises';
import { messageOf } from '../../base/errors.ts';
import { upstreamOf } from '../../core/situation.ts';
import { clusterStatusOf, stateOf } from '../../peers/member-status.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { LiveMember } from '../../procedures/members.ts';
import type { Session } from '../../procedures/session.ts';
import type { SlotStatus } from '../../protocol/cluster-status.ts';
import type { Diagnostics } from '../../protocol/diagnostics.ts';
import { askMember } from '../doctor/gather.ts';
import {
  type Concern,
  type Follower,
  hbaConcerns,
  lastRecordConcerns,
  settingConcerns,
} from './reversed-roles.ts';
import { possibleLeaders, runningLeader, type Site, type Sites } from './site.ts';

export type Sessions = Readonly<Record<keyof Sites, Session>>;

/** @throws CtlError an etcd cannot be read */
export async function observeSites(sessions: Sessions): Promise<Sites> {
  // The target is read first. `promote` in switchover-site.ts relies on the source's revision being at least as recent.
  const target = await observeSite(sessions.target, 'the target');
  return { target, source: await observeSite(sessions.source, 'the source') };
}

async function observeSite(session: Session, label: Site['label']): Promise<Site> {
  const view = await session.store.read().catch((error: unknown) => {
    throw new CtlError(`the etcd of ${label} cannot be read: ${messageOf(error)}`);
  });
  const members = view.members.map(async (member): Promise<LiveMember> => {
    const live = await stateOf(session, member);
    if (typeof live === 'string') return { ...member, live: {}, error: live };
    if (live.patroni?.name !== member.name || live.patroni.scope !== session.scope)
      return { ...member, live: {}, error: 'its api_url leads to another server' };
    return { ...member, live, error: null };
  });
  return { label, scope: session.scope, view, members: await Promise.all(members) };
}

/** Empty if the site has no running primary. Null: the primary does not report them. */
export async function slotsOnPrimary(
  session: Session,
  site: Site,
): Promise<readonly SlotStatus[] | null> {
  const primary = runningLeader(site, 'primary');
  if (primary === undefined) return [];
  const status = await clusterStatusOf(session, primary);
  return status?.members.find(({ name }) => name === primary.name)?.server?.slots ?? null;
}

/** Checks every possible leader of the source against every one of the target. */
export async function memberConcerns(
  sessions: Sessions,
  sites: Sites,
  checkHba: boolean,
): Promise<readonly Concern[]> {
  const diagnose = async (side: keyof Sites, member: LiveMember): Promise<Diagnostics> => {
    const { diagnostics } = await askMember(sessions[side], member);
    if (diagnostics.known) return diagnostics.value;
    throw new CtlError(`${member.name} of the ${side} cannot be checked: ${diagnostics.why}`);
  };
  const asFollower = async (member: LiveMember): Promise<Follower> => {
    const host = checkHba ? upstreamOf(member)?.host : undefined;
    const found = host === undefined ? [] : await lookup(host, { all: true }).catch(() => []);
    const addresses = found.map(({ address }) => address);
    return { addresses, diagnostics: await diagnose('source', member) };
  };
  // A failed replica may be the very reason for leaving the source.
  const answering = possibleLeaders(sites.source).filter(({ error }) => error === null);
  const [followers, primaries] = await Promise.all([
    Promise.all(answering.map(asFollower)),
    Promise.all(possibleLeaders(sites.target).map((member) => diagnose('target', member))),
  ]);
  const streams =
    runningLeader(sites.target, 'standby_leader')?.live.replication_state === 'streaming';
  return followers.flatMap((follower) =>
    primaries.flatMap((primary) => [
      ...settingConcerns(follower.diagnostics, primary),
      ...lastRecordConcerns(follower.diagnostics, primary, streams),
      ...(checkHba ? hbaConcerns(follower, primary) : []),
    ]),
  );
}
