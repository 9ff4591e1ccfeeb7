/**
 * How the sites trust each other. Only PostgreSQL's clients trust the other site's CA, through tls/sites.crt, so no
 * machine of one site can use the other's etcd. A machine is also identified by its key, so a removed machine is
 * refused although its certificate is still valid.
 */
import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { messageOf } from '../../base/errors.ts';
import { exists, removeIfThere, writeIfChanged } from '../../base/files.ts';
import { readJson, writeJson } from '../../base/json-file.ts';
import type { Layout } from '../layout.ts';
import { post, readTls } from '../protocol.ts';
import { editYaml, type Machine, readDocument, textAt } from '../settings.ts';
import { isKeyOfAny } from '../tls/certificates.ts';
import { addressesOf, type Description, requestsOf, type Site, siteSchema } from './record.ts';
import { type RefusedSite, type Report, readReport } from './report.ts';

const ANSWER_MS = 3000;

export const ROOT_CERT_KEYS = ['superuser', 'replication', 'rewind'].map(
  (role) => `postgresql.authentication.${role}.sslrootcert`,
);

/** A damaged copy counts as missing, because the registry has the original. */
export const readSite = (layout: Layout): Promise<Site | null> =>
  readJson(layout.site, siteSchema, 'ignore');

/**
 * Writes this machine's copy of the link, and the CAs that its PostgreSQL clients trust.
 * @param site null if the other site was removed
 * @returns whether main.yml changed
 */
export async function writeSiteFiles(layout: Layout, site: Site | null): Promise<boolean> {
  await (site === null ? removeIfThere(layout.site) : writeJson(layout.site, site));
  if (site === null && !(await exists(layout.sitesCert))) return false;
  const own = await readFile(layout.caCert, 'utf8');
  await writeIfChanged(layout.sitesCert, own + (site?.other.authorities.join('') ?? ''), 0o644);
  const config: unknown = (await readDocument(layout.tenure))?.toJS();
  const keys = ROOT_CERT_KEYS.filter((key) => textAt(config, key) === layout.caCert);
  const values = Object.fromEntries(keys.map((key) => [key, layout.sitesCert]));
  return keys.length > 0 && (await editYaml(layout.tenure, values));
}

/** @throws Error that machine of the other site has not answered, or has refused */
export async function postToOtherSite(
  { layout, ports }: Machine,
  other: Description,
  host: string,
  path: string,
  body: object,
  timeoutMs: number,
): Promise<unknown> {
  const options = {
    ...(await readTls(layout)),
    ca: other.authorities,
    port: ports.machine,
    checkServerIdentity: (_host: string, { raw }: { raw: Buffer }) =>
      isKeyOfAny(new X509Certificate(raw), requestsOf(other))
        ? undefined
        : new Error('its key is not known here'),
  };
  return await post({ ...options, host, path }, body, timeoutMs);
}

/**
 * Asks the other site's speaker (see `speakerOf`), or else whichever of its machines answers first.
 * @param stamp that of this site's report. If the other site has not followed that report yet, it asks for it at once.
 * @throws Error no machine has answered
 */
export async function askOtherSite(
  machine: Machine,
  other: Description,
  {
    speaker,
    stamp,
  }: { readonly speaker?: string | undefined; readonly stamp?: string | undefined },
): Promise<Report | RefusedSite> {
  const ask = async (host: string): Promise<Report | RefusedSite> =>
    readReport(await postToOtherSite(machine, other, host, '/site', { stamp }, ANSWER_MS));
  const addresses = addressesOf(other);
  if (speaker !== undefined && addresses.includes(speaker)) {
    const report = await ask(speaker).catch(() => null);
    if (report?.speaker === speaker) return report;
  }
  const answers = new Map(addresses.map((host) => [host, ask(host)]));
  const first = await Promise.any(answers.values()).catch(({ errors }: AggregateError) => {
    throw new Error(errors.map(messageOf).join('; '));
  });
  return (await answers.get(first.speaker)?.catch(() => null)) ?? first;
}
