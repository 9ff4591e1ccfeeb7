/** `tenurectl join`: adds this machine to a cluster. */

import { MAX_CLOCK_DIFFERENCE_MS } from '../../../base/agreed-clock.ts';
import { clock } from '../../../base/clock.ts';
import { readIfThere, removeIfThere, writeAtomically } from '../../../base/files.ts';
import { isReachable } from '../../../base/net/accepts.ts';
import { clockAdvice } from '../../../base/system-commands.ts';
import { readFormerRecord } from '../../../machines/adoption/files.ts';
import { withCluster } from '../../../machines/cluster.ts';
import { keepInheritance } from '../../../machines/daemon/inheritance.ts';
import { hostPort } from '../../../machines/layout.ts';
import { type Application, INSPECT, JOIN, type Offer } from '../../../machines/protocol.ts';
import { parseToken, withEtcdFailed, withFields } from '../../../machines/registry.ts';
import { writeLocalSecrets } from '../../../machines/secrets/files.ts';
import { registerSources } from '../../../machines/service/source-addresses.ts';
import {
  findMachine,
  type Machine,
  machineOf,
  passwordsText,
  settingsText,
} from '../../../machines/settings.ts';
import { ensureRequest } from '../../../machines/tls/certificates.ts';
import { refuseProblems, runSteps, type Step } from '../../../procedures/step-list.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import {
  adoptionProblems,
  continueWhenAllJoined,
  memberIdentity,
  memberSteps,
  needsPreparation,
  recordFormerStep,
} from '../adopt/prepare.ts';
import { findFormer, type Survey, survey } from '../adopt/survey.ts';
import type { JoinOptions } from '../arguments.ts';
import { identityFrom } from '../option-values.ts';
import * as ready from '../readiness.ts';
import { warnOfRepository } from './backups/checks.ts';
import {
  debianProblems,
  fileProblems,
  occupyPorts,
  programProblems,
  warnAboutEtcd,
} from './checks.ts';
import { askContact, type Contact, contactAddress, findContact, tokenFrom } from './contact.ts';
import { containerIdentity, containerProblems } from './container/checks.ts';
import { dataDirFrom, defaultDataDir } from './data-directory.ts';
import { debianClusters } from './debian.ts';
import { compareJoin, refuseOtherCluster } from './differences.ts';
import {
  createDirectories,
  type Host,
  hostFrom,
  installEtcdFiles,
  startStep,
  stopDebianSteps,
  writeFilesStep,
} from './install.ts';
import { collationProblems, needProblems, withPresentBackup } from './need-checks.ts';
import { connectStep } from './origins/steps.ts';
import { findPostgres } from './postgres-version.ts';
import { isFinished, recordEnd } from './progress.ts';
import { resultOf, type SetupResult, unchanged } from './result.ts';
import { withSlowCluster } from './slow-etcd.ts';

export async function join(
  target: string,
  options: JoinOptions,
  terminal: Terminal,
): Promise<SetupResult> {
  contactAddress(target);
  const host = await hostFrom(options, terminal, [options.tokenFile]);
  const existing = await findMachine(host.layout);
  if (existing) {
    await compareJoin(host, existing, options);
    // An admitted machine needs no token, and its file may have been deleted since.
    await refuseOtherCluster(existing, target, await tokenFrom(terminal, options).catch(() => ''));
    if ((await isFinished(existing, host.container)) && !(await needsPreparation(existing)))
      return unchanged(terminal, existing, options);
  }
  const { machine, steps, found } = existing
    ? { machine: existing, steps: [], found: undefined }
    : await begin(host, target, options);
  const adopts = found !== undefined || (await readFormerRecord(host.layout)) !== null;
  const rest = adopts
    ? memberSteps(host, machine, found)
    : stepsAfterAdmission(host, machine, existing !== null);
  if (!(await runSteps(terminal, [...steps, ...rest], options.dryRun)))
    return resultOf(machine, options, { finished: false });
  await (adopts ? continueWhenAllJoined(host, machine, options) : report(host, machine));
  await recordEnd(machine, host.container);
  if (!adopts) await warnOfRepository(terminal, machine);
  return resultOf(machine, options, { finished: true });
}

function stepsAfterAdmission(host: Host, machine: Machine, continues: boolean): Step[] {
  const etcd = ready.waitStep(host, 'Wait for etcd', ready.ownEtcdRuns, ready.etcdRests);
  return [
    writeFilesStep(host, machine),
    startStep(host, machine),
    ...(continues && machine.cluster.own_etcd ? [retryEtcdStep(machine)] : []),
    ...(machine.cluster.own_etcd ? [etcd] : []),
    ...(machine.witness
      ? [ready.waitStep(host, 'Wait for the other machines', ready.machinesAgree)]
      : [
          ready.waitStep(host, 'Copy the primary', ready.postgresRuns, ready.confirmsCommits),
          connectStep(host, machine),
        ]),
  ];
}

async function report({ layout, terminal }: Host, machine: Machine): Promise<void> {
  await withSlowCluster(layout, async (cluster) => {
    if (machine.read_only)
      await cluster.update(({ registry }) =>
        withFields(registry, machine.address, { readOnly: true }),
      );
    await ready.report(terminal, cluster);
  });
}

async function surveyMember(host: Host): Promise<Survey> {
  const former = findFormer(host, undefined);
  if (former !== null) return await survey(former, host.owner.name);
  throw new Error(
    '--adopt: systemd runs neither Patroni nor Tenure as postgres here; a witness joins with --witness instead',
  );
}

function retryEtcdStep({ layout, address }: Machine): Step {
  return {
    title: 'Offer this machine to etcd',
    run: () =>
      withSlowCluster(layout, (cluster) =>
        cluster.update(({ registry }) => withEtcdFailed(registry, address, false)),
      ),
  };
}

async function begin(host: Host, target: string, options: JoinOptions) {
  const token = await tokenFrom(host.terminal, options);
  parseToken(token);
  const found = options.adopt ? await surveyMember(host) : undefined;
  const contact = await findContact(target, token);
  const { machine, steps } = await checkJoin(host, contact, options, { found });
  const admission = admissionStep(host, machine, contact, found?.server.system);
  return { machine, steps: [...steps, admission], found };
}

/** A second site has its own etcd, and may have its own directory as the backup repository. */
function forSecondSite(offer: Offer, scope: string): Offer {
  const { needs, cluster } = offer;
  const backup = needs?.backup && { ...needs.backup, files: needs.backup.files && [] };
  return {
    ...offer,
    scope,
    cluster: { ...cluster, own_etcd: true, namespace: undefined, recovered_at: undefined },
    needs: needs && { ...needs, backup },
    etcdVersion: null,
  };
}

/**
 * Checks this machine against the cluster, and changes nothing.
 * @param as the member that `--adopt` brings in, or the name of the site that `init --standby-of` founds
 * @returns the machine as it will be, and the steps before its admission
 */
export async function checkJoin(
  host: Host,
  contact: Contact,
  options: JoinOptions,
  { found, site }: { readonly found?: Survey | undefined; readonly site?: string },
) {
  const { layout } = host;
  const { address, ownAddress } = contact;
  const inspect = async (
    application: Pick<Application, 'applicant' | 'listening'>,
  ): Promise<Offer> => {
    const body = { ...application, system: found?.server.system, ...(site && { site }) };
    const answer = await askContact(contact, INSPECT, body);
    return site === undefined ? answer : forSecondSite(answer, site);
  };
  const identity = found
    ? memberIdentity(found, options)
    : await (host.container ? containerIdentity : identityFrom)(options, () => ownAddress);
  const witness = options.witness === true;
  const request = (await readIfThere(layout.request)) ?? '';
  const applicant = { name: identity.name, address: identity.address, witness, request };
  const offer = await inspect({ applicant, listening: [] });
  if (offer.upgrade !== undefined && !witness)
    host.terminal.say(`Note: ${offer.upgrade}. A rollback needs both versions on this machine.`);
  const clones = !witness && !found;
  const postgres = !clones ? null : await findPostgres(offer.postgresVersion);
  const machine = machineOf(layout, {
    scope: offer.scope,
    first: false,
    ...(site && { second_site: true }),
    witness,
    data_dir:
      dataDirFrom(options.dataDir, layout, offer.scope) ??
      (clones ? defaultDataDir(layout, offer.scope) : undefined),
    bin_dir: postgres?.binDir,
    ...identity,
    peers: [],
    etcd3: { hosts: [], protocol: 'https' },
    cluster: offer.cluster,
  });
  if (host.container) refuseProblems(host.terminal, await containerProblems(machine));
  const debian = !clones ? [] : await debianClusters(layout, machine.ports.postgres);
  const { servers, listening, problems } = await occupyPorts(
    withPresentBackup(machine, offer),
    clones && !debian.some(({ online }) => online),
  );
  const sentAt = clock.wall().getTime();
  const tested = await inspect({ applicant, listening }).finally(() => {
    for (const server of servers) server.close();
  });
  const clocks = clockProblems(tested.time, sentAt, clock.wall().getTime());
  if (
    host.container &&
    options.address === undefined &&
    tested.unreachable.length >= (site ? 2 : listening.length) &&
    listening.length > 0
  )
    throw new Error(
      `${address.host} cannot reach ${machine.address}; with published ports, add --address with the address of the host, and otherwise check the firewall`,
    );
  refuseProblems(host.terminal, [
    ...(postgres?.problems ?? []),
    ...(await programProblems(withPresentBackup(machine, offer), offer.etcdVersion)),
    ...(options.stopPostgresql ? [] : debianProblems(debian, machine)),
    ...problems,
    ...(found
      ? await adoptionProblems(host, machine, found)
      : await fileProblems(machine, host, offer.needs === undefined)),
    ...(clones ? await needProblems(machine, offer, host) : []),
    ...(await collationProblems(machine, offer, host, options.allowCollationMismatch === true)),
    ...clocks,
    ...(await networkProblems(tested, address.host, machine.address)),
  ]);
  await warnAboutEtcd(machine, host);
  const steps = [
    ...stopDebianSteps(host, debian),
    ...(found ? [recordFormerStep(host, machine, found)] : []),
  ];
  return { machine, steps };
}

/** The cluster read its clock at some moment between `sentAt` and `receivedAt`. */
export function clockProblems(theirs: number, sentAt: number, receivedAt: number): string[] {
  const differenceMs = Math.max(sentAt - theirs, theirs - receivedAt);
  if (differenceMs <= MAX_CLOCK_DIFFERENCE_MS) return [];
  const how = `${Math.round(differenceMs / 1000)} s ${theirs < sentAt ? 'ahead of' : 'behind'}`;
  return [`this machine's clock is ${how} the cluster's; ${clockAdvice()}`];
}

async function networkProblems(offer: Offer, contact: string, own: string): Promise<string[]> {
  const reached = await Promise.all(offer.needed.map(({ host, port }) => isReachable(host, port)));
  return [
    ...offer.needed
      .filter((_target, index) => !reached[index])
      .map(
        ({ host, port, what }) => `this machine cannot reach ${what} at ${hostPort(host, port)}`,
      ),
    ...offer.unreachable.map((port) => `${contact} cannot reach ${hostPort(own, port)}`),
  ].map((problem) => `${problem}; check the firewall`);
}

function admissionStep(host: Host, machine: Machine, contact: Contact, system?: string): Step {
  const { layout, name, address, witness } = machine;
  const apply = async (): Promise<void> => {
    // The key is on disk before the token is used, so that an interrupted join is recognized.
    const applicant = { name, address, witness, request: await ensureRequest(layout) };
    const admission = await askContact(contact, JOIN, { applicant, system });
    const { caKey, passwords, peers, inheritance } = admission;
    await writeAtomically(layout.caCert, contact.ca, 0o644);
    await writeAtomically(layout.cert, admission.certificate, 0o600);
    if (caKey) await writeAtomically(layout.caKey, caKey, 0o600);
    if (passwords) await writeAtomically(layout.passwords, passwordsText(passwords), 0o600);
    await writeLocalSecrets(layout, admission.secrets ?? []);
    const etcd3 = await installEtcdFiles(machine, admission.etcd3, admission.etcdFiles);
    for (const warning of inheritance ? await keepInheritance(layout, inheritance) : [])
      host.terminal.warn(`Warning: ${warning}.`);
    // An interrupted init may have left this file.
    await removeIfThere(layout.foundEtcd);
    // Written last: with this file, a later run continues after this step.
    await writeAtomically(layout.machine, settingsText({ ...machine, etcd3, peers }), 0o600);
  };
  return {
    title: `Join cluster ${machine.scope} as ${name} (${address}), and get a certificate`,
    details: [layout.tls, ...(witness ? [] : [layout.passwords]), layout.machine],
    run: async () => {
      await createDirectories(host, machine);
      await apply();
      // In time for the clone. After a failure, tenure-machine does it.
      await withCluster(layout, (cluster) => registerSources(cluster, cluster.machine.peers)).catch(
        () => undefined,
      );
    },
  };
}
