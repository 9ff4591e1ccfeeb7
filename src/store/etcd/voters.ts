/** Finds out which of etcd's voters run on this machine, and moves etcd's leadership, for `tenurectl drain`. */
import { networkInterfaces } from 'node:os';
import { type Clock, within } from '../../base/clock.ts';
import { names } from '../../base/net/dns.ts';
import type { EtcdVoter } from '../../protocol/etcd-voters.ts';
import { EtcdAdmin, type EtcdProgress, type EtcdStatus, type EtcdVoterUrls } from './admin.ts';
import type { EtcdOptions } from './endpoints.ts';
import { resolveEtcd } from './srv.ts';

const LOOKUP_MS = 2000;
/** These mean another machine to each reader. etcd advertises `localhost` by default. */
const ANY_MACHINE = /^(localhost|127\..*|::1?|0\.0\.0\.0)$/;

type Answer = EtcdStatus & EtcdProgress & { readonly url: string };

/**
 * @param ownHost where the others reach this member. With a container's published ports, no interface has it.
 * @throws Error the voters are unknown
 */
export function readVoters(
  options: EtcdOptions,
  clock: Clock,
  ownHost?: string,
): Promise<EtcdVoter[]> {
  return withEtcd(options, clock, ({ voters, answers }) =>
    Promise.all(
      voters.map(async ({ id, name, peerUrls, clientUrls }) => {
        const answer = answers.find((one) => one.id === id);
        const hosts = hostsOf([peerUrls, clientUrls], answer?.url);
        const local = await Promise.all(
          hosts.map((host) => host === ownHost || isLocal(host, clock)),
        );
        const healthy = answer !== undefined && answer.leaderId !== null;
        const leader = answer?.leaderId === id;
        return { id, name, hosts, local: local.includes(true), healthy, leader };
      }),
    ),
  );
}

/** Does nothing if that member already leads. */
export function moveEtcdLeader(options: EtcdOptions, clock: Clock, to: string): Promise<void> {
  return withEtcd(options, clock, async ({ answers }, admin) => {
    const leader = answers.find(({ id, leaderId }) => id === leaderId);
    if (leader === undefined) throw new Error("etcd's leader does not answer");
    if (leader.id !== to) await admin.moveLeader(leader.url, to);
  });
}

interface Survey {
  readonly voters: readonly EtcdVoterUrls[];
  readonly answers: readonly Answer[];
}

async function withEtcd<T>(
  options: EtcdOptions,
  clock: Clock,
  work: (survey: Survey, admin: EtcdAdmin) => Promise<T>,
): Promise<T> {
  const { srv, tls = {}, urls } = options;
  using admin = new EtcdAdmin(options, clock);
  return await work(await survey(admin, srv ? await resolveEtcd(srv, tls) : urls), admin);
}

/** Asks the configured URLs, and the advertised ones of the voters that are not among them. */
export async function survey(
  admin: EtcdAdmin,
  configured: readonly string[],
  list = ({ url }: Answer): Promise<EtcdVoterUrls[]> => admin.voters(url),
): Promise<Survey> {
  const ask = (urls: readonly string[]): Promise<Answer>[] =>
    urls.map(async (url) => ({ ...(await admin.status(url)), url }));
  const settled = async (asked: Promise<Answer>[]): Promise<Answer[]> =>
    (await Promise.allSettled(asked)).flatMap((one) => ('value' in one ? [one.value] : []));
  const asked = ask(configured);
  let listing: Promise<EtcdVoterUrls[]> | undefined;
  const lists = asked.map(async (pending) => {
    const answer = await pending;
    const { url, leaderId } = answer;
    if (leaderId === null) throw new Error(`${url} knows of no leader`);
    // One list is enough, so a member is asked only if the faster ones fail.
    listing = listing?.catch(() => list(answer)) ?? list(answer);
    return await listing;
  });
  const voters = await Promise.any(lists).catch(({ errors }: AggregateError) => {
    throw new Error(errors.map(({ message }: Error) => message).join('; '));
  });
  const answers = await settled(asked);
  // The login must not be sent without the encryption of the configured URLs.
  const scheme = `${configured[0]?.split('//')[0]}//`;
  const others = voters
    .filter(({ id }) => !answers.some((answer) => answer.id === id))
    .flatMap(({ clientUrls }) => clientUrls)
    .filter((url) => url.startsWith(scheme) && !configured.includes(url));
  return { voters, answers: [...answers, ...(await settled(ask(others)))] };
}

/**
 * The hosts of the first list that names a machine. Peer URLs come first, because a client URL may lead to a load
 * balancer.
 */
export function hostsOf(advertised: readonly (readonly string[])[], reachedAt?: string): string[] {
  const hosts = (urls: readonly string[]): string[] =>
    urls.flatMap((url) => URL.parse(url)?.hostname.replace(/^\[|\]$/g, '') ?? []);
  const named = advertised
    .map((urls) => hosts(urls).filter((host) => !ANY_MACHINE.test(host)))
    .find((found) => found.length > 0);
  return named ?? hosts(reachedAt === undefined ? [] : [reachedAt]);
}

/** A name that does not exist is not this machine's: containers lose theirs while they are stopped. */
async function isLocal(host: string, clock: Clock): Promise<boolean> {
  const own = Object.values(networkInterfaces()).flatMap((one) => one ?? []);
  const found = await within(clock, LOOKUP_MS, `resolving ${host}`, names.addressesOf(host)).catch(
    (error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOTFOUND') return [];
      throw error;
    },
  );
  return found.some(
    ({ address }) => ANY_MACHINE.test(address) || own.some((one) => one.address === address),
  );
}
