/** The callers who need no password at an API that has only the default login, because something else identifies them. */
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
  if (!access.hasDefaultLogin || !isExempt(access, caller, view, role)) return access;
  return { ...access, waivesPassword: true, protectNames: false };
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
