/** `tenurectl init --standby-of`: the checks of a join, and then a cluster of its own that follows the first site. */
import { X509Certificate } from 'node:crypto';
import { createEmpty, writeAtomically } from '../../../../base/files.ts';
import { keepInheritance } from '../../../../machines/daemon/inheritance.ts';
import { hostPort } from '../../../../machines/layout.ts';
import { writeLocalSecrets } from '../../../../machines/secrets/files.ts';
import { sourcesFor } from '../../../../machines/service/source-addresses.ts';
import { type Machine, passwordsText, settingsText } from '../../../../machines/settings.ts';
import { SITE_JOIN } from '../../../../machines/sites/admission.ts';
import { askExchange } from '../../../../machines/sites/inspect.ts';
import { followingSection, withSiteSlot } from '../../../../machines/sites/link-keys.ts';
import { describeSite } from '../../../../machines/sites/report.ts';
import { digestsOf } from '../../../../machines/sites/settings.ts';
import { ROOT_CERT_KEYS, writeSiteFiles } from '../../../../machines/sites/trust.ts';
import { createAuthority, ensureRequest, issue } from '../../../../machines/tls/certificates.ts';
import type { Step } from '../../../../procedures/step-list.ts';
import type { InitOptions } from '../../arguments.ts';
import { nameFrom } from '../../option-values.ts';
import * as ready from '../../readiness.ts';
import { askContact, type Contact, findContact, tokenFrom } from '../contact.ts';
import {
  createDirectories,
  type Host,
  installEtcdFiles,
  startStep,
  writeFilesStep,
} from '../install.ts';
import { checkJoin } from '../join.ts';
import type { Plan } from './steps.ts';

export async function fromFirstSite(
  host: Host,
  options: InitOptions,
  existing: Machine | null,
): Promise<Plan> {
  const { machine, steps } = existing
    ? { machine: existing, steps: [] }
    : await begin(host, options);
  return {
    machine,
    steps: [
      ...steps,
      writeFilesStep(host, machine),
      startStep(host, machine),
      ready.waitStep(host, 'Copy the primary', ready.postgresRuns),
      ready.waitStep(host, 'Wait until the sites know each other', ready.machinesAgree, sitesAgree),
    ],
  };
}

const sitesAgree: ready.Condition = async ({ machine }, snapshot) => {
  const { why, current, name } = (await askExchange(machine, snapshot)).status;
  return why ?? (current ? null : `${name} has not reached port ${machine.ports.machine} here yet`);
};

async function begin(host: Host, options: InitOptions): Promise<Plan> {
  const token = await tokenFrom(host.terminal, options);
  const contact = await findContact(options.standbyOf ?? '', token);
  const first = /^O=(.+)$/m.exec(new X509Certificate(contact.ca).subject)?.[1];
  const scope = nameFrom('--scope', options.scope ?? `${first}-2`);
  const { machine, steps } = await checkJoin(host, contact, options, { site: scope });
  return { machine, steps: [...steps, linkStep(host, machine, contact)] };
}

function linkStep(host: Host, machine: Machine, contact: Contact): Step {
  const { layout, scope, name, address, ports, cluster } = machine;
  const run = async (): Promise<void> => {
    await createDirectories(host, machine);
    // The key is on disk before the token is used, so that an interrupted run is recognized.
    const request = await ensureRequest(layout);
    await createAuthority(layout, scope);
    const certificate = await issue(layout, { ...machine, request }, cluster.certificate_seconds);
    await writeAtomically(layout.cert, certificate, 0o600);
    const sources = await sourcesFor(machine, [contact.address.host]);
    const entry = { name, address, request, sources, witness: false, slot: 1 };
    const site = await describeSite(machine, { machines: [entry] });
    const admission = await askContact(contact, SITE_JOIN, { site });
    const { description: other, settings = {}, secrets, term: otherTerm } = admission.report;
    await writeAtomically(layout.passwords, passwordsText(admission.passwords), 0o600);
    await writeLocalSecrets(layout, secrets);
    const record = { other, leads: false, term: 0, otherTerm, settings: digestsOf(settings) };
    await writeSiteFiles(layout, record);
    const section = followingSection(other, ports.postgres);
    const { values, warnings = [] } = admission.inheritance ?? {};
    const own = {
      ...values,
      ...Object.fromEntries(ROOT_CERT_KEYS.map((key) => [key, layout.sitesCert])),
      'bootstrap.dcs': withSiteSlot({ ...settings, standby_cluster: section }, true),
    };
    for (const warning of await keepInheritance(layout, { values: own, warnings }))
      host.terminal.warn(`Warning: ${warning}.`);
    const hosts = [hostPort(address, ports.etcdClient)];
    const etcd3 = await installEtcdFiles(machine, { hosts, protocol: 'https' }, {});
    await createEmpty(layout.foundEtcd, 0o600);
    // Written last: with this file, a later run continues after this step.
    await writeAtomically(layout.machine, settingsText({ ...machine, etcd3 }), 0o600);
  };
  return {
    title: `Create the site ${scope} with its own CA, and link it with the first site`,
    details: [layout.tls, layout.passwords, layout.site, layout.machine],
    run,
  };
}
