/** What the checks are given, and what they yield. */

import type { Known } from '../core/model/known.ts';
import type { LogicalSlot } from '../core/model/settings.ts';
import { parseTags, staysOutOfRace } from '../core/model/tags.ts';
import type { ClusterStatus, MemberStatus } from '../protocol/cluster-status.ts';
import type {
  Diagnostics,
  EtcdEndpointFacts,
  OwnLoginFacts,
  OwnRoles,
} from '../protocol/diagnostics.ts';
import type { Finding, Step } from '../protocol/health.ts';
import type { MachineReport } from '../protocol/machine-services.ts';
import type { OtherSite } from '../protocol/other-site.ts';

export interface Facts {
  readonly scope: string;
  /** Epoch ms. */
  readonly now: number;
  /** The global options of this run, which printed commands repeat. */
  readonly options: readonly string[];
  /** The name in the leader key. */
  readonly leader: Known<string | null>;
  readonly status: Known<ClusterStatus>;
  readonly members: readonly MemberFacts[];
  /** As measured by tenurectl itself. */
  readonly etcd: readonly EtcdEndpointFacts[];
  /** Those of the dynamic configuration, if tenurectl has read it. */
  readonly logicalSlots?: readonly LogicalSlot[] | undefined;
  /** Absent: `init` did not set up this machine. */
  readonly services?: Known<readonly MachineReport[]> | undefined;
  readonly rotation?: Known<RotationFacts | null> | undefined;
  readonly ownEtcd?: Known<OwnEtcdFacts | null> | undefined;
  /** Absent: the cluster has none. */
  readonly otherSite?: Known<OtherSite> | undefined;
}

/** The etcd that `init` set up, as one of its machines sees it. */
export interface OwnEtcdFacts {
  /** Null: the read of the machines failed, but another read from etcd succeeded. */
  readonly quorum: boolean | null;
  readonly machines: readonly {
    readonly name: string;
    readonly voter: boolean;
    readonly learner: boolean;
    /** Its etcd member has answered the requests of the comparison. */
    readonly compared: boolean;
    /** Why that member is kept from starting. */
    readonly fault: string | null;
    readonly differs: boolean;
    /** The member's version, if that can revoke live leases. */
    readonly unsafeVersion: string | null;
    /** What its tenure-machine fails to do. */
    readonly problems: readonly string[];
  }[];
}

export interface MemberFacts {
  readonly name: string;
  readonly diagnostics: Known<Diagnostics>;
  /** Its daemon gave no answer at all, not even a refusal. */
  readonly unreachable?: true;
  /** Its daemon denied the request. */
  readonly refused?: true;
  /** An expired REST certificate prevents the very request that would report it. */
  readonly tlsFailure?: string;
  /** It has no member key, so it was not asked. */
  readonly unlisted?: true;
  /** The names of the settings that wait for a restart. */
  readonly pendingSettings?: readonly string[];
}

export type { Finding, Step };

export interface Unchecked {
  readonly member: string | null;
  readonly reason: string;
  /** No answer is missing: the check cannot judge this setup, however often it runs. */
  readonly permanent?: true;
}

/** @typeParam T what the generator returns besides */
export type Results<T = void> = Generator<Finding | Unchecked, T>;

export interface RotationFacts {
  /** Both CAs are valid. */
  readonly open: boolean;
  /** The command that continues it. */
  readonly unfinished: string | null;
  readonly lockedOut: readonly { readonly name: string; readonly remedy: string }[];
  /** Absent on a witness. */
  readonly passwords?: PasswordFacts | undefined;
}

export interface PasswordFacts {
  /** The roles whose passwords a rotation replaces. */
  readonly roles: readonly string[];
  /** passwords.yml has the password that the daemon has for the superuser. */
  readonly superuserInFile: boolean;
}

export const step = (text: string, command: string | null = null): Step => ({ text, command });

/** Returns the value, or reports it as not checked and returns null. */
export function* need<T>(member: string | null, fact: Known<T>): Results<T | null> {
  if (fact.known) return fact.value;
  yield { member, reason: fact.why };
  return null;
}

/** Returns the diagnostics that there are, the leader's first, and reports the other members as not checked. */
export function* diagnosed(facts: Facts): Results<Diagnostics[]> {
  if (facts.members.length === 0) yield { member: null, reason: 'no member is known' };
  const found: Diagnostics[] = [];
  for (const { name, diagnostics } of facts.members) {
    const value = yield* need(name, diagnostics);
    if (value !== null) found.splice(name === leaderOf(facts) ? 0 : found.length, 0, value);
  }
  return found;
}

/** Null unless the failure is a timeout that the member's own lack of processor time explains. */
export function ownTimeout(from: Diagnostics | null, failure: string | null): Unchecked | null {
  return from?.overloaded && /no answer|deadline|timeout/i.test(failure ?? '')
    ? { member: from.name, reason: 'its daemon got too little processor time to measure timeouts' }
    : null;
}

export const hasOwnEtcd = ({ services, ownEtcd }: Facts): boolean =>
  ownEtcd?.known ? ownEtcd.value !== null : services !== undefined;

/** Whether this is the standby site of `init --standby-of`, which shares the settings of the primary site. */
export const isStandbySite = (facts: Facts): boolean =>
  facts.otherSite !== undefined &&
  (facts.otherSite.known
    ? !facts.otherSite.value.isPrimaryHere
    : statusOf(facts, leaderOf(facts) ?? '')?.role === 'standby_leader');

/** A standby site may have a single machine. */
export const lacksCandidate = (
  facts: Facts,
  { failoverCandidate, members }: ClusterStatus,
): boolean => failoverCandidate === null && !(isStandbySite(facts) && members.length === 1);

export const leaderOf = ({ leader }: Facts): string | null => (leader.known ? leader.value : null);

export function statusOf({ status }: Facts, name: string): MemberStatus | undefined {
  return status.known ? status.value.members.find((member) => member.name === name) : undefined;
}

/** The member's problems in the cluster status that start with `kind`, each without that prefix. */
export function problemsOf({ status }: Facts, name: string, kind: string): string[] {
  const prefix = `${name}: ${kind}: `;
  return (status.known ? status.value.problems : [])
    .filter((problem) => problem.startsWith(prefix))
    .map((problem) => problem.slice(prefix.length));
}

export function diagnosticsOf({ members }: Facts, name: string): Diagnostics | undefined {
  const found = members.find((member) => member.name === name)?.diagnostics;
  return found?.known ? found.value : undefined;
}

export function ownLoginOf(facts: Facts, name: string): OwnLoginFacts | undefined {
  const found = diagnosticsOf(facts, name)?.ownLogin;
  return found?.known ? found.value : undefined;
}

/** Tenure's roles on that member, or else on another. A standby may not have replayed a change yet. */
export function catalogOf(facts: Facts, name: string): OwnRoles | undefined {
  return [name, leaderOf(facts) ?? name, ...facts.members.map((one) => one.name)]
    .map((member) => diagnosticsOf(facts, member)?.ownRoles)
    .find((found) => found?.known === true)?.value;
}

/** Why the member's daemon gave no answer. Null: it answered, if only with a refusal. */
export function whySilent({ members }: Facts, name: string | null): string | null {
  const member = members.find((one) => one.name === name);
  if (member === undefined || member.diagnostics.known) return null;
  return member.unreachable || member.unlisted ? member.diagnostics.why : null;
}

export function settingOf(member: Diagnostics | undefined, name: string): string | undefined {
  return member?.settings.known ? member.settings.value[name]?.value : undefined;
}

/** Whether the member is the primary or may become it. */
export function mayBePrimary(facts: Facts, name: string): boolean {
  return name === leaderOf(facts) || !staysOutOfRace(parseTags(statusOf(facts, name)?.tags ?? {}));
}

/** The host of a URL or of host:port. */
export const hostIn = (address = ''): string => address.replace(/^\w+:\/\/|:\d+$|[[\]]/g, '');

export const machinesOf = ({ services }: Facts): readonly MachineReport[] =>
  services?.known ? services.value : [];
