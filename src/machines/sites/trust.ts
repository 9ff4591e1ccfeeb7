/**
 * How the sites trust each other. Only PostgreSQL's clients trust the other site's CA, through tls/sites.crt, so no
 * machine of one site can use the other's etcd. A machine is also identified by its key, so a removed machine is
 * refused although its certificate is still valid.
 */

import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import * as z from 'zod';
import { exists, removeIfThere, writeIfChanged } from '../../base/files.ts';
import { readJson, writeJson } from '../../base/json-file.ts';
import type { Known } from '../../core/model/known.ts';
import type { Layout } from '../layout.ts';
import { askMachine, firstKnown, type MachineRequest, machineRequest } from '../protocol.ts';
import { editYaml, type Machine, readDocument, textAt } from '../settings.ts';
import { isKeyOfAny } from '../tls/certificates.ts';
import { addressesOf, type Description, requestsOf, type Site, siteSchema } from './record.ts';
import { type RefusedSite, type Report, readReport } from './report.ts';

export const SITE_REPORT = machineRequest(
  '/site',
  z.object({ stamp: z.string().optional() }),
  z.unknown().transform(readReport),
  3000,
);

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

/** Sends a request to one machine of the other site. Never rejects. */
export function askSiteMachine<Body, Answer>(
  machine: Machine,
  other: Description,
  host: string,
  request: MachineRequest<Body, Answer>,
  body: NoInfer<Body>,
): Promise<Known<Answer>> {
  return askMachine(machine, host, request, body, {
    ca: other.authorities,
    checkServerIdentity: (_host, { raw }) =>
      isKeyOfAny(new X509Certificate(raw), requestsOf(other))
        ? undefined
        : new Error('its key is not known here'),
  });
}

/**
 * Asks the other site's speaker (see `speakerOf`), or else whichever of its machines answers first.
 * @param stamp that of this site's report. If the other site has not followed that report yet, it asks for it at once.
 */
export async function askOtherSite(
  machine: Machine,
  other: Description,
  {
    speaker,
    stamp,
  }: { readonly speaker?: string | undefined; readonly stamp?: string | undefined },
): Promise<Known<Report | RefusedSite>> {
  const ask = (host: string) => askSiteMachine(machine, other, host, SITE_REPORT, { stamp });
  const addresses = addressesOf(other);
  if (speaker !== undefined && addresses.includes(speaker)) {
    const report = await ask(speaker);
    if (report.known && report.value.speaker === speaker) return report;
  }
  const answers = new Map(addresses.map((host) => [host, ask(host)]));
  const first = await firstKnown([...answers.values()]);
  const ofSpeaker = first.known ? await answers.get(first.value.speaker) : undefined;
  return ofSpeaker?.known ? ofSpeaker : first;
}
