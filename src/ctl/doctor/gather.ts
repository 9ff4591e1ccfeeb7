/** Asks etcd and all members at once. A source that fails becomes an unknown fact. */

import { asKnown } from '../../base/attempt.ts';
import { messageOf } from '../../base/errors.ts';
import { TlsError } from '../../base/net/tls.ts';
import { isObject } from '../../base/objects.ts';
import { permanentSlots } from '../../config/slots.ts';
import type { Known } from '../../core/model/known.ts';
import type { ClusterView } from '../../core/model/model.ts';
import type { Facts, MemberFacts } from '../../health/facts.ts';
import { fieldsOf, type MemberAddress } from '../../peers/member-status.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { Session } from '../../procedures/session.ts';
import { type Diagnostics, diagnosticsSchema } from '../../protocol/diagnostics.ts';
import { listMembers } from '../member-list.ts';
import { otherSiteOf } from '../sites/other-site.ts';
import { bestStatus } from '../verdict.ts';

/** Above the daemon's own limit for a collection. */
const DIAGNOSTICS_MS = 7000;

const REFUSALS: Readonly<Record<number, string>> = {
  401: 'its REST API requires a valid password; set ctl.authentication or ctl.token for tenurectl',
  403: 'its REST API denies access; run tenurectl from an address in restapi.allowlist, with ctl.certfile if client certificates are required',
  501: 'it runs Patroni, which reports no diagnostics',
};

const unknown = (why: string): Known<never> => ({ known: false, why });

/** @throws CtlError etcd has no such cluster */
export async function gather(session: Session, options: readonly string[]): Promise<Facts> {
  const view = session.store.read().catch(() => null);
  const own = session.inspectOwnEtcd && asKnown(session.inspectOwnEtcd());
  const services = askServices(session).catch((error: unknown) => unknown(messageOf(error)));
  const rotation = session.inspectRotation && asKnown(session.inspectRotation());
  const otherSite = view.then((found) => otherSiteOf(session, found));
  const asked = askMembers(session).catch(async (error: unknown) => {
    // An etcd member with other data may be what hides the cluster.
    const found = await own;
    if (!found?.known || !found.value?.machines.some(({ differs }) => differs)) throw error;
    return { leader: unknown(messageOf(error)), status: unknown(messageOf(error)), members: [] };
  });
  const [cluster, etcd = [], ownEtcd] = await Promise.all([asked, session.inspectEtcd?.(), own]);
  const facts: Facts = {
    scope: session.scope,
    now: session.clock.wall().getTime(),
    options,
    ...cluster,
    etcd,
    ownEtcd,
    rotation: await rotation,
    services: await services,
    otherSite: (await Promise.race([view, null])) ? await otherSite : undefined,
    // The slots only complete a remedy, which is not worth a wait for etcd.
    logicalSlots: logicalSlotsIn(await Promise.race([view, null])),
  };
  return { ...facts, ownEtcd: await confirmQuorumLoss(facts, view) };
}

/**
 * The inspection's short timeouts also expire on a busy host. Every read needs a quorum, so any that succeeded in this
 * run disproves the loss, unless a second etcd cluster may have answered it.
 */
async function confirmQuorumLoss(
  { ownEtcd, etcd, members }: Facts,
  view: Promise<ClusterView | null>,
): Promise<Facts['ownEtcd']> {
  const own = ownEtcd?.known ? ownEtcd.value : null;
  if (own === null || own.quorum || own.machines.some(({ differs }) => differs)) return ownEtcd;
  const ofMembers = members.flatMap(({ diagnostics }) =>
    diagnostics.known ? diagnostics.value.etcd : [],
  );
  const wasRead =
    [...etcd, ...ofMembers].some(({ readMs }) => readMs.known) || (await view) !== null;
  return wasRead ? { known: true, value: { ...own, quorum: null } } : ownEtcd;
}

function logicalSlotsIn(view: ClusterView | null): Facts['logicalSlots'] {
  const slots = view?.config.kind === 'valid' ? view.config.values.slots : undefined;
  return isObject(slots) ? permanentSlots({ slots }, []).logicalSlots : undefined;
}

async function askServices(session: Session): Promise<Facts['services']> {
  const value = await (await session.services?.())?.list({ orLastKnown: true });
  return value && { known: true, value };
}

async function askMembers(session: Session): Promise<Pick<Facts, 'leader' | 'status' | 'members'>> {
  const list = await listMembers(session).catch(messageOf);
  if (typeof list === 'string')
    return { leader: unknown(list), status: unknown(list), members: [] };
  if (list.members.length === 0 && (await session.store.read()).initialize.kind === 'absent')
    throw new CtlError(
      `cluster ${session.scope} not found in etcd; check the cluster name and namespace`,
    );
  const [status, members] = await Promise.all([
    bestStatus(session, list.members, list.leader?.name),
    Promise.all(
      list.members.map(
        async (member): Promise<MemberFacts> => ({
          ...(await askMember(session, member)),
          pendingSettings: Object.keys(member.pendingRestartReason ?? {}),
        }),
      ),
    ),
  ]);
  const leader = list.leader?.name ?? null;
  for (const { name } of status?.members ?? [])
    if (!members.some((member) => member.name === name))
      members.push({ name, diagnostics: unknown('it has no member key in etcd'), unlisted: true });
  return {
    leader:
      leader === null && list.caveat !== null
        ? unknown(list.caveat)
        : { known: true, value: leader },
    status: status
      ? { known: true, value: status }
      : unknown('no member serves the cluster status'),
    members,
  };
}

export async function askMember(session: Session, member: MemberAddress): Promise<MemberFacts> {
  const { name } = member;
  try {
    const answer = await session.members.send(member, 'POST', 'api/db/diagnostics', DIAGNOSTICS_MS);
    const refused = answer.status === 401 || answer.status === 403;
    return {
      name,
      diagnostics: diagnosticsIn(answer, session.scope, member),
      ...(refused && { refused }),
    };
  } catch (error) {
    const diagnostics = unknown(`its daemon cannot be reached: ${messageOf(error)}`);
    return {
      name,
      diagnostics,
      unreachable: true,
      ...(error instanceof TlsError && { tlsFailure: error.message }),
    };
  }
}

function diagnosticsIn(
  answer: { readonly status: number; readonly text: string },
  scope: string,
  member: MemberAddress,
): Known<Diagnostics> {
  if (answer.status === 403 && answer.text.startsWith('token ')) return unknown(answer.text);
  if (answer.status !== 200)
    return unknown(REFUSALS[answer.status] ?? `its REST API answered with status ${answer.status}`);
  const { data } = diagnosticsSchema().safeParse(fieldsOf(answer.text));
  if (data === undefined) return unknown('this version of tenurectl cannot read its diagnostics');
  if (data.name !== member.name || data.scope !== scope)
    return unknown(`its api_url leads to ${data.name} of cluster ${data.scope}`);
  return { known: true, value: data };
}
