/** What a change of the certificate of PostgreSQL and PgBouncer means for clients, and whether a machine has followed. Pure. */
import type { Known } from '../../../core/model/known.ts';
import type { Presented, Status } from '../../../machines/protocol.ts';
import { fingerprintOf } from '../../../machines/tls/certificates.ts';
import {
  type CompanyCertificate,
  expiryOf,
  namesIn,
  oneLine,
} from '../../../machines/tls/company-certificate.ts';
import { isValidFor } from '../../../machines/tls/served-certificate.ts';

/** Null stands for the certificates of the cluster's CA. */
export type Wanted = CompanyCertificate | null;

export function describe(wanted: Wanted): string {
  if (wanted === null) return "Certificate: that of the cluster's CA, which Tenure renews.";
  const { leaf, root } = wanted;
  return [
    `Names:   ${namesIn(leaf).join(', ')}`,
    `Root CA: ${oneLine(root.subject)}`,
    `Expires: ${expiryOf(wanted)}`,
  ].join('\n');
}

/**
 * The clients that the change locks out. A plain renewal has none.
 * @param ownNames the names in a certificate of the cluster's CA
 */
export function consequences(
  present: Wanted,
  wanted: Wanted,
  ownNames: readonly string[],
): string[] {
  const keeps = (name: string): boolean => {
    if (wanted === null) return ownNames.includes(name);
    return namesIn(wanted.leaf).includes(name) || isValidFor(wanted.leaf, name);
  };
  const lost = (present === null ? ownNames : namesIn(present.leaf)).filter((one) => !keeps(one));
  const rootOf = (one: Wanted): string =>
    one === null ? "the cluster's CA" : `"${oneLine(one.root.subject)}"`;
  const keepsRoot =
    present && wanted ? present.root.publicKey.equals(wanted.root.publicKey) : present === wanted;
  return [
    !keepsRoot && `Clients that trust only ${rootOf(present)} can no longer connect.`,
    lost.length > 0 && `Clients with verify-full can no longer connect to ${lost.join(', ')}.`,
    !keepsRoot &&
      wanted !== null &&
      `The machines will accept any certificate of ${rootOf(wanted)} as that of PostgreSQL.`,
  ].filter((one) => one !== false);
}

const serversIn = ({ servers }: Presented, wanted: string): string[] =>
  Object.entries(servers).flatMap(([name, state]) => (state === wanted ? name : []));

/** Null: every server of the machine that runs, and uses Tenure's file, presents the certificate. */
export function whyNotPresented({ presented }: Status, wanted: Wanted): string | null {
  const hasFile = wanted
    ? presented?.fingerprint === fingerprintOf(wanted.pem)
    : presented?.isCompany === false;
  if (presented === undefined || !hasFile) return 'does not have the certificate yet';
  const late = serversIn(presented, 'former');
  return late.length === 0 ? null : `still has the former certificate in ${late.join(' and ')}`;
}

/** @param statuses by machine */
export function resultLines(statuses: ReadonlyMap<string, Known<Status>>): string[] {
  const current = new Map<string, string[]>();
  const others: string[] = [];
  for (const [name, status] of statuses) {
    const presented = status.known ? status.value.presented : undefined;
    if (presented === undefined) {
      others.push(`${name} does not answer, and gets the certificate when it returns.`);
      continue;
    }
    for (const server of serversIn(presented, 'current'))
      current.set(server, [...(current.get(server) ?? []), name]);
    for (const server of serversIn(presented, 'stopped'))
      others.push(
        `${server} on ${name} does not answer, and loads the certificate when it starts.`,
      );
    for (const server of serversIn(presented, 'own-file'))
      others.push(`${server} on ${name} has TLS settings of your own, which were left alone.`);
  }
  return [
    ...[...current].map(([server, names]) => `${server} presents it on ${names.join(', ')}.`),
    ...others,
  ];
}
