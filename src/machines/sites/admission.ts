/** How the primary site admits a second site that presents a join token. */

import * as z from 'zod';
import { valueAt } from '../../base/objects.ts';
import { releaseRefusal } from '../../base/version.ts';
import { proxiesAreClosed } from '../../config/access.ts';
import { parseBoolean } from '../../config/schema/values.ts';
import { ADOPTION_OPEN, upgradeProblem } from '../../core/model/in-progress.ts';
import { UPDATE_PATHS } from '../../core/model/release.ts';
import type { Cluster, Snapshot } from '../cluster.ts';
import { readInheritance } from '../daemon/inheritance.ts';
import { admissionSchema, machineRequest, releaseSchema } from '../protocol.ts';
import { Refusal, type Registry, refuseClash, useToken } from '../registry.ts';
import { COMMANDS, unfinished } from '../rotation/record.ts';
import { passwordsSchema, readPasswords } from '../settings.ts';
import { clusterClock } from '../system/cluster-clock.ts';
import { withSiteSlot } from './link-keys.ts';
import { descriptionSchema, mayHavePrimary, requestsOf } from './record.ts';
import { type Report, reportSchema } from './report.ts';
import { changeConfig, roleAt } from './role-store.ts';

export const siteApplicationSchema = z.object({
  secret: z.string().max(64),
  site: descriptionSchema,
  release: releaseSchema.optional(),
  /** The site exists, and renews a link that was lost or removed. */
  returns: z.boolean().optional(),
});

export const siteAdmissionSchema = admissionSchema.pick({ inheritance: true }).extend({
  report: reportSchema,
  passwords: passwordsSchema,
});

type SiteApplication = z.infer<typeof siteApplicationSchema>;

function* obstacles({ machine }: Cluster, snapshot: Snapshot): Generator<string> {
  const { view, registry } = snapshot;
  const config = view.config.kind === 'valid' ? view.config.values : {};
  const rotation = unfinished(registry.rotation);
  if (mayHavePrimary(view) !== true || (roleAt(snapshot) ?? 'primary') !== 'primary')
    yield `${machine.scope} is not a primary site`;
  if (view.adoption === 'open') yield ADOPTION_OPEN;
  if (proxiesAreClosed(view))
    yield 'an adopted cluster needs tenure.client_networks first; set it with tenurectl edit-config';
  if (machine.cluster.former?.own_certificate)
    yield 'PostgreSQL has your own certificate here, so write the standby cluster by hand';
  if (parseBoolean(valueAt(config, ['postgresql', 'use_slots'])) === false)
    yield 'a second site needs postgresql.use_slots';
  if (rotation !== null) yield `a rotation has not ended; continue it with ${COMMANDS[rotation]}`;
  yield* [upgradeProblem(view)].filter((one) => one !== null);
}

/** @returns the registry with the applicant as the other site. @throws Refusal */
export function withOtherSite(
  cluster: Cluster,
  snapshot: Snapshot,
  { secret, site: other, returns, release }: SiteApplication,
): Registry {
  const { machine } = cluster;
  const { site, machines } = snapshot.registry;
  const now = clusterClock.wall().getTime();
  const isSame = site?.other.scope === other.scope;
  const repeats = isSame && requestsOf(other).some((one) => requestsOf(site.other).includes(one));
  const registry = useToken(snapshot.registry, secret, now, repeats);
  const refusal = release && releaseRefusal(release);
  if (refusal) throw new Refusal(`${other.scope} ${refusal}; ${UPDATE_PATHS}`);
  if (other.scope === machine.scope)
    throw new Refusal(`${other.scope} is the name of the first site; choose another --scope`);
  if (site && !repeats && !(isSame && returns))
    throw new Refusal(
      `${machine.scope} has the second site ${site.other.scope} already; join that one, or run tenurectl remove-site at ${machine.scope} first`,
    );
  for (const one of other.machines) refuseClash(machines, one, machine.scope);
  const [obstacle] = obstacles(cluster, snapshot);
  if (obstacle !== undefined) throw new Refusal(obstacle);
  const first = { leads: true, term: now, otherTerm: 0, contested: false, settings: {} };
  return { ...registry, site: { ...(site ?? first), other, followed: undefined } };
}

export async function admitSite(
  cluster: Cluster,
  application: SiteApplication,
  report: (snapshot: Snapshot) => Promise<Report>,
): Promise<z.infer<typeof siteAdmissionSchema>> {
  const { machine } = cluster;
  const before = await cluster.read();
  // This call only checks the token. It is used up further down, after everything that can fail has been read.
  withOtherSite(cluster, before, application);
  const [first] = application.site.machines;
  const applicant = first && { ...first, witness: false, request: '' };
  const inheritance = applicant && (await readInheritance(machine, before, applicant));
  const passwords = await readPasswords(machine.layout);
  const snapshot = await cluster.update((now) => withOtherSite(cluster, now, application));
  await changeConfig(cluster, (config) => withSiteSlot(config, true));
  return { report: await report(snapshot), passwords, inheritance };
}

export const SITE_JOIN = machineRequest(
  '/site/join',
  siteApplicationSchema,
  siteAdmissionSchema,
  20_000,
);
