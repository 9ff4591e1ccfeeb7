/** The callers who need no login where only a default asks for one, because something else identifies them. */
import type { ClusterView } from '../../core/model/model.ts';
import type { Access } from '../operator.ts';
import { addressesOfUrl, type Caller, isAmong } from './access.ts';
import type { Role } from './login.ts';

/** The rules for this caller's request, which needs `role`. Tokens still apply to an exempt caller. */
export function accessFor(
  access: Access,
  caller: Caller,
  view: ClusterView | null,
  role: Role,
): Access {
  const { hasDefaultLogin, protectNames } = access;
  if (!hasDefaultLogin && !protectNames) return access;
  // An operator who has set only `verify_client` has chosen certificates as the credential.
  const isExempt =
    (access.clientCertificates && caller.certified) ||
    (role === 'member' && mayBePatroni(access, caller, view));
  const isAdmitted = awaitsUpdate(access, caller, view) || (hasDefaultLogin && isExempt);
  if (!isAdmitted) return access;
  return { ...access, protectNames: false, ...(hasDefaultLogin && { waivesPassword: true }) };
}

/**
 * Whether the caller is on the machine of a member whose daemon knows no default login. That login came together with
 * `oldestPeer`. Such a daemon's failsafe requests, reports and notifications must go on working. Its own API admits the
 * same requests from anyone, so this opens nothing further.
 */
function awaitsUpdate(access: Access, caller: Caller, view: ClusterView | null): boolean {
  const members = view?.members.filter(({ tenure }) => tenure !== null && !tenure.oldestPeer) ?? [];
  const addresses = members.flatMap(({ apiUrl }) => addressesOfUrl(apiUrl, access.addressesOf));
  return addresses.length > 0 && isAmong(addresses, caller.address);
}

/**
 * Patroni sends `POST /failsafe` without a login, and a refusal would stop the primary. That request is therefore admitted
 * from each member that may run Patroni, and from everywhere while such a member's address is unknown (rule S4).
 */
function mayBePatroni(access: Access, caller: Caller, view: ClusterView | null): boolean {
  if (view === null) return true;
  // The key of a leader that is cut off from etcd expires, but `/failsafe` still lists that leader.
  const withoutKey = Object.entries(view.failsafe ?? {}).filter(
    ([name]) => !view.members.some((member) => member.name === name),
  );
  const addresses = [
    ...view.members.filter(({ tenure }) => tenure === null).map(({ apiUrl }) => apiUrl),
    ...withoutKey.map(([, url]) => url),
  ].map((url) => addressesOfUrl(url, access.addressesOf));
  if (addresses.some((ofOne) => ofOne.length === 0)) return true;
  // A request to 127.0.1.1 comes from 127.0.0.1.
  const networks = addresses.flat().map((one) => (one.startsWith('127.') ? '127.0.0.0/8' : one));
  return isAmong(networks, caller.address);
}
