/** `tenurectl init`: makes this machine the first of a new cluster. The origin of its data has the steps (origins/). */

import { sudo } from '../../../base/system-commands.ts';
import { MAX_MACHINES } from '../../../machines/registry.ts';
import { findMachine, type Machine } from '../../../machines/settings.ts';
import { runSteps } from '../../../procedures/step-list.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import { isPretty } from '../../results.ts';
import { continueWhenAllJoined, needsPreparation } from '../adopt/prepare.ts';
import { findFormer } from '../adopt/survey.ts';
import type { InitOptions } from '../arguments.ts';
import { issueToken, joinAdvice } from '../join-tokens.ts';
import { durationFrom, wholeFrom } from '../option-values.ts';
import * as ready from '../readiness.ts';
import { filesOfSecretsFile } from '../secret/input.ts';
import { reportRestore } from './backups/first-start.ts';
import { withBackupOptions } from './backups/options.ts';
import { tokenFrom } from './contact.ts';
import { adoptsVolume } from './container/adopt-volume.ts';
import { forgetInitdb } from './container/initdb.ts';
import { compareInit, refuseOtherSite } from './differences.ts';
import { type Host, hostFrom } from './install.ts';
import { fromBackup } from './origins/backup.ts';
import { fromNothing } from './origins/new.ts';
import { fromPatroni, resumeFromPatroni } from './origins/patroni.ts';
import { fromServer } from './origins/server.ts';
import { fromFirstSite } from './origins/site.ts';
import type { Plan } from './origins/steps.ts';
import { fromVolume } from './origins/volume.ts';
import { isFinished, recordEnd } from './progress.ts';
import { resultOf, type SetupResult, unchanged } from './result.ts';
import { withSlowCluster } from './slow-etcd.ts';

export async function init(given: InitOptions, terminal: Terminal): Promise<SetupResult> {
  const options = withBackupOptions(given);
  const limits = {
    uses: wholeFrom('--token-uses', options.tokenUses, 0, MAX_MACHINES),
    ttlMs: durationFrom('--token-ttl', options.tokenTtl, 1),
  };
  if (options.dsn !== undefined && !options.adopt) throw new Error('--dsn needs --adopt');
  if ((options.token ?? options.tokenFile) !== undefined && options.standbyOf === undefined)
    throw new Error('--token needs --standby-of; to add a machine to a cluster, use join');
  const files = [
    options.tokenFile,
    options.etcdCacert,
    options.etcdCert,
    options.etcdKey,
    options.etcdPasswordFile,
  ];
  // A repeated run does not need the file. A first run reads it again, and then reports its fault.
  files.push(...(await filesOfSecretsFile(options.secretsFile).catch(() => [options.secretsFile])));
  const host = await hostFrom(options, terminal, files);
  const existing = await findMachine(host.layout);
  if (existing) await compareInit(host, existing, options);
  if (existing && options.standbyOf !== undefined) {
    // A linked site needs no token, and its file may have been deleted since.
    const token = await tokenFrom(terminal, options).catch(() => '');
    await refuseOtherSite(existing, options.standbyOf, token);
  }
  const wasFinished = existing !== null && (await isFinished(existing, host.container));
  if (existing && wasFinished && !(await needsPreparation(existing))) {
    const result = unchanged(terminal, existing, options);
    terminal.say(`To add a machine, run: ${sudo('tenurectl join-token create')}`);
    return result;
  }
  const isSecondSite = options.standbyOf !== undefined || existing?.second_site === true;
  const plan = isSecondSite ? fromFirstSite : planByOrigin;
  const { machine, steps } = await plan(host, options, existing);
  if (!(await runSteps(terminal, steps, options.dryRun)))
    return resultOf(machine, options, { finished: false });
  const adopts = machine.cluster.former !== undefined && !isSecondSite;
  if (!adopts) await report(host, machine);
  // The token of an adoption admits the other members, whose number only the former daemon knows.
  const uses = adopts ? await continueWhenAllJoined(host, machine, options) : limits.uses;
  const joinToken =
    wasFinished || uses === 0 || limits.uses === 0
      ? null
      : await withSlowCluster(host.layout, (cluster) => issueToken(cluster, { ...limits, uses }));
  await recordEnd(machine, host.container);
  if (joinToken && isPretty(options)) terminal.say(`${adopts ? '' : '\n'}${joinAdvice(joinToken)}`);
  if (host.container) await forgetInitdb();
  return { ...resultOf(machine, options, { finished: true }), ...(joinToken && { joinToken }) };
}

async function report({ layout, terminal }: Host, machine: Machine): Promise<void> {
  await withSlowCluster(layout, (cluster) => ready.report(terminal, cluster));
  await reportRestore(terminal, machine);
}

async function planByOrigin(
  host: Host,
  options: InitOptions,
  existing: Machine | null,
): Promise<Plan> {
  if (existing?.cluster.former) return resumeFromPatroni(host, existing);
  const former =
    options.adopt && !existing && !options.dsn ? findFormer(host, options.scope) : null;
  if (former) return await fromPatroni(host, options, former);
  if (!existing && (options.scope ?? options.restoreFrom) === undefined)
    throw new Error(
      '--scope is required, because systemd runs neither Patroni nor Tenure as postgres here',
    );
  const adopts = existing ? existing.cluster.adopted !== undefined : options.adopt;
  if (adopts && (await adoptsVolume(host, options.dsn)))
    return await fromVolume(host, options, existing);
  if (options.reindex && !existing)
    throw new Error('--reindex needs --adopt, and the volume of a stopped container');
  if (adopts) return await fromServer(host, options, existing);
  if (options.restoreFrom !== undefined) return await fromBackup(host, options, existing);
  return await fromNothing(host, options, existing);
}
