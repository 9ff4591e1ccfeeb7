/** The callers who need no login where only a default asks for one, because something else identifies them. */
import type { ClusterView } from '../../core/model/model.ts';
import type { Access } from '../operator.ts';
import { addressesOfUrl, type Caller, isAmong } from './access.ts';
import type { Role } from './login.ts';

const LOOPBACK = ['127.0.0.1', '::1'];

/** The rules for this caller's request, which needs `role`. Tokens still apply to an exempt caller. */
export function accessFor(
  access: Access,
  caller: Caller,
  view: ClusterView | null,
  role: Role,
): Access {
  const { hasDefaultLogin, protectNames } = access;
  if (!hasDefaultLogin && !protectNames) return access;
  const isAdmitted =
    awaitsUpdate(access, caller, view) || (hasDefaultLogin && isExempt(access, caller, view, role));
  if (!isAdmitted) return access;
  return { ...access, protectNames: false, ...(hasDefaultLogin && { waivesPassword: true }) };
}

/**
 * Whether the caller is on the machine of a member whose daemon knows no default login. Its reports, scans and
 * notifications must go on working. Its own API admits the same requests from anyone, so this opens nothing further.
 */
function awaitsUpdate(access: Access, caller: Caller, view: ClusterView | null): boolean {
  const members = view?.members.filter(({ tenure }) => tenure !== null && !tenure.restLogin) ?? [];
  const addresses = members.flatMap(({ apiUrl }) => addressesOfUrl(apiUrl, access.addressesOf));
  return addresses.length > 0 && isAmong(addresses, caller.address);
}

/**
 * An operator who has set only `verify_client` has chosen certificates as the credential. Otherwise the members' own
 * addresses count in two cases. If the files have no password, the members have no other way to reach each other. And
 * Patroni sends `POST /failsafe` without a login, where a refusal stops the primary. That request is therefore also
 * admitted while the members' addresses are unknown (rule S4).
 */
function isExempt(access: Access, caller: Caller, view: ClusterView | null, role: Role): boolean {
  if (access.clientCertificates && caller.certified) return true;
  const isFailsafe = role === 'member';
  if (access.credentials !== null && !isFailsafe) return false;
  // The key of a leader that is cut off from etcd expires, but `/failsafe` still lists that leader.
  const urls = [
    ...(view?.members.map(({ apiUrl }) => apiUrl) ?? []),
    ...Object.values(view?.failsafe ?? {}),
  ];
  const addresses = urls.map((url) => addressesOfUrl(url, access.addressesOf));
  const isUnknown = view === null || addresses.some((ofOne) => ofOne.length === 0);
  if (isFailsafe && isUnknown) return true;
  return isAmong([...addresses.flat(), ...LOOPBACK], caller.address);
}
