/** `tenurectl init`: makes this machine the first of a new cluster. The origin of its data has the steps (origins/). */

import { withCluster } from '../../../machines/cluster.ts';
import { MAX_MACHINES } from '../../../machines/registry.ts';
import { findMachine, type Machine } from '../../../machines/settings.ts';
import { recordSetup } from '../../../machines/system/runit.ts';
import { runSteps } from '../../../procedures/step-list.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import { continueWhenAllJoined } from '../adopt/prepare.ts';
import { findFormer } from '../adopt/survey.ts';
import type { InitOptions } from '../arguments.ts';
import { createToken } from '../join-tokens.ts';
import { durationFrom, wholeFrom } from '../option-values.ts';
import * as ready from '../readiness.ts';
import { filesOfSecretsFile } from '../secret/input.ts';
import { reportRestore } from './backups/first-start.ts';
import { withBackupOptions } from './backups/options.ts';
import { adoptsVolume } from './container/adopt-volume.ts';
import { forgetInitdb } from './container/initdb.ts';
import { refuseOtherInit } from './first-machine.ts';
import { type Host, hostFrom } from './install.ts';
import { fromBackup } from './origins/backup.ts';
import { fromNothing } from './origins/new.ts';
import { fromPatroni, resumeFromPatroni } from './origins/patroni.ts';
import { fromServer } from './origins/server.ts';
import { fromFirstSite } from './origins/site.ts';
import type { Plan } from './origins/steps.ts';
import { fromVolume } from './origins/volume.ts';

export async function init(given: InitOptions, terminal: Terminal): Promise<void> {
  const options = withBackupOptions(given);
  const token = {
    uses: wholeFrom('--token-uses', options.tokenUses, 1, MAX_MACHINES),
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
  files.push(...(await filesOfSecretsFile(options.secretsFile)));
  const host = await hostFrom(options, terminal, files);
  const existing = await findMachine(host.layout);
  const isSecondSite = options.standbyOf !== undefined || existing?.second_site === true;
  if (existing && !isSecondSite) await refuseOtherInit(host, existing, options);
  const plan = await (isSecondSite ? fromFirstSite : planByOrigin)(host, options, existing);
  if (!(await runSteps(terminal, plan.steps, options.dryRun))) return;
  if (plan.machine.cluster.former && !isSecondSite) {
    // The token admits the other members, whose number only the former daemon knows.
    const uses = await continueWhenAllJoined(host, plan.machine, options);
    if (uses > 0)
      await withCluster(host.layout, (one) => createToken(terminal, one, { ...token, uses }));
    return;
  }
  await withCluster(host.layout, async (cluster) => {
    await ready.report(terminal, cluster);
    await reportRestore(terminal, plan.machine);
    terminal.say('');
    await createToken(terminal, cluster, token);
  });
  if (!host.container) return;
  await recordSetup(plan.machine);
  await forgetInitdb();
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
