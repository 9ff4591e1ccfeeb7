/** Access control for writes: allowlist, client certificate and login, in this order. */

import type { IncomingMessage } from 'node:http';
import { BlockList, isIP } from 'node:net';
import querystring from 'node:querystring';
import { unmapped } from '../../base/net/networks.ts';
import type { ClusterView } from '../../core/model/model.ts';
import { MEMBER_KEY_HEADER } from '../../protocol/health-schemas.ts';
import { CTL_USER_HEADER } from '../../protocol/identity.ts';
import type { Access, Reply } from '../operator.ts';
import { lacksRole, type Role } from './login.ts';
import { SESSION_HEADER } from './sessions.ts';
import { commonNameOf, isCertified } from './tls.ts';

export interface Caller {
  /** The remote address of the connection. */
  readonly address: string;
  readonly authorization: string | undefined;
  /** The caller presented a client certificate from a trusted CA. */
  readonly certified: boolean;
  /** The common name in that certificate. */
  readonly commonName?: string | undefined;
  readonly session?: string | undefined;
  /** The system user that tenurectl reports. Not verified. */
  readonly ctlUser?: string | undefined;
  /** The key with which another daemon reads the diagnostics. */
  readonly memberKey?: string | undefined;
  /** The original caller's address, if a member forwarded the request. It can only restrict access. */
  readonly forwardedFor?: string;
}

export const FORWARDED_FOR = 'tenure-forwarded-for';

export function callerOf({ socket, headers }: IncomingMessage): Caller {
  const original = headers[FORWARDED_FOR]?.toString();
  const ctlUser = headers[CTL_USER_HEADER]?.toString();
  return {
    address: socket.remoteAddress ?? 'unknown',
    authorization: headers.authorization,
    certified: isCertified(socket),
    memberKey: headers[MEMBER_KEY_HEADER]?.toString(),
    commonName: commonNameOf(socket),
    session: headers[SESSION_HEADER]?.toString(),
    ctlUser: ctlUser && querystring.unescape(ctlUser).slice(0, 64),
    ...(original !== undefined && { forwardedFor: isIP(original) === 0 ? 'unknown' : original }),
  };
}

/** A forwarded caller on localhost is on the forwarding member's machine, whose address is checked anyway. */
function addressesToCheck({ address, forwardedFor }: Caller): readonly string[] {
  if (forwardedFor === undefined || /^(?:(?:::ffff:)?127\.0\.0\.1|::1)$/.test(forwardedFor))
    return [address];
  return [address, forwardedFor];
}

/** Returns the refusal, or null if the caller is admitted. */
export function denied(
  access: Access,
  caller: Caller,
  view: ClusterView | null,
  role: Role = 'admin',
): Reply | null {
  if (!addressesToCheck(caller).every((address) => isListed(access, address, view)))
    return { status: 403, body: 'Access is denied' };
  if (access.clientCertificates && !caller.certified)
    return { status: 403, body: 'client certificate required' };
  return lacksRole(access, role, caller.authorization);
}

/** Ignores `allowlist_include_members`. If the allowlist has no entries of its own, every address is then admitted. */
export function listedOnly(access: Access): Access {
  const allowlist = access.allowlist?.length ? access.allowlist : null;
  return { ...access, allowlist, includeMembers: false };
}

/** For requests that every reader may send. */
export function loginOnly(access: Access): Access {
  return { ...access, allowlist: null, includeMembers: false, clientCertificates: false };
}

function isListed(access: Access, address: string, view: ClusterView | null): boolean {
  if (access.allowlist === null && !access.includeMembers) return true;
  return isAmong(allowedNetworks(access, view), address);
}

/** @param networks addresses, and networks with a prefix length */
export function isAmong(networks: readonly string[], address: string): boolean {
  const list = new BlockList();
  for (const entry of networks) {
    const [base = '', bits] = entry.split('/');
    const version = isIP(base);
    if (version === 0) continue;
    const family = version === 6 ? 'ipv6' : 'ipv4';
    if (bits === undefined) list.addAddress(base, family);
    else list.addSubnet(base, Number(bits), family);
  }
  const plain = unmapped(address);
  return list.check(plain, isIP(plain) === 6 ? 'ipv6' : 'ipv4');
}

/** Addresses and networks. A host name matches no client until it is resolved. This call starts the lookup. */
export function allowedNetworks(access: Access, view: ClusterView | null): readonly string[] {
  const { allowlist, includeMembers, addressesOf } = access;
  const listed = (allowlist ?? []).flatMap((entry) =>
    entry.includes('/') || isIP(entry) !== 0 ? [entry] : (addressesOf?.(entry) ?? []),
  );
  const members = includeMembers ? (view?.members ?? []) : [];
  return [...listed, ...members.flatMap(({ apiUrl }) => addressesOfUrl(apiUrl, addressesOf))];
}

/** The IP addresses of a member's REST API. `addressesOf` resolves host names. */
export function addressesOfUrl(
  apiUrl: string | null,
  addressesOf: Access['addressesOf'] = () => [],
): readonly string[] {
  if (apiUrl === null || !URL.canParse(apiUrl)) return [];
  const host = new URL(apiUrl).hostname.replace(/^\[|\]$/g, '');
  return isIP(host) === 0 ? addressesOf(host) : [host];
}
