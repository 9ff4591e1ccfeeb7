/** `tenurectl adopt`: continues, finishes or rolls back the adoption of a running cluster. */
import { type FormerRecord, readFormerRecord } from '../../../machines/adoption/files.ts';
import { withCluster } from '../../../machines/cluster.ts';
import { findMachine } from '../../../machines/settings.ts';
import type { ProcedureOptions } from '../../../procedures/procedure.ts';
import { refuseProblems, waitFor } from '../../../procedures/step-list.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import type { AdoptOptions } from '../arguments.ts';
import * as ready from '../readiness.ts';
import { becomeOwner, type Host } from '../setup/install.ts';
import { advance, configOf } from './actions.ts';
import type { Facts } from './next-step.ts';
import { COMMANDS, gainText, nameOf } from './plan-text.ts';
import { observe, runAdoption } from './procedure.ts';
import { rollBack } from './rollback.ts';

export async function adopt(options: AdoptOptions, terminal: Terminal): Promise<void> {
  const host = await becomeOwner(options, terminal, []);
  if (options.rollback) await rollBack(host, await openRecord(host), options);
  else await (options.finish ? finish : continueAdoption)(host, options);
}

async function openRecord({ layout }: Host): Promise<FormerRecord> {
  const record = await readFormerRecord(layout);
  if (record !== null) return record;
  const machine = await findMachine(layout);
  if (machine?.cluster.former === undefined)
    throw new Error('no adoption is open on this machine; tenurectl init --adopt begins one');
  throw new Error(
    machine.witness
      ? 'run this on a database machine; after a rollback, run tenurectl leave --local on the witness'
      : 'the adoption is finished',
  );
}

export async function continueAdoption(host: Host, options: ProcedureOptions): Promise<void> {
  const { terminal, layout, timeout } = host;
  const record = await openRecord(host);
  await runAdoption(host, record, options);
  if (options.dryRun) return;
  await withCluster(layout, async (cluster) => {
    await waitFor(
      terminal,
      async () => ready.proxyReachesPrimary(cluster, await cluster.read()),
      timeout,
    );
    terminal.say(`\n${gainText(configOf(await cluster.read()), record.product)}`);
  });
}

async function finish(host: Host, options: ProcedureOptions): Promise<void> {
  const { terminal, layout } = host;
  const record = await openRecord(host);
  await withCluster(layout, async (cluster) => {
    const { sharedKeys } = await confirmFinish(terminal, nameOf(record), options, () =>
      observe({ cluster }),
    );
    if (options.dryRun)
      return terminal.say('Dry run, nothing was changed. The adoption can be finished.');
    await advance(cluster, ['adopted'], { phase: 'finished', config: undefined });
    terminal.say(`The adoption is finished, and ${record.unit} no longer starts on any member.
You can remove it${sharedKeys ? '' : ", and this cluster's keys in its store"}. Keep the packages of etcd and HAProxy, whose programs Tenure runs.
The former REST address stays open until you remove tenure.read_only_api from each ${layout.tenure}.`);
  });
}

/** Looks again after the question, because a machine may have failed while it was open. */
export async function confirmFinish(
  terminal: Terminal,
  former: string,
  { dryRun, force }: Partial<ProcedureOptions>,
  look: () => Promise<Facts>,
): Promise<Facts> {
  const facts = requireFinishable(terminal, await look());
  if (dryRun || force) return facts;
  if (!(await terminal.confirm(`Give up the way back to ${former}?`)))
    throw new Error('Aborted. Nothing was changed.');
  return requireFinishable(terminal, await look());
}

function requireFinishable(terminal: Terminal, facts: Facts): Facts {
  const { adoption, machines } = facts;
  if (adoption.phase === 'finished') throw new Error('the adoption is finished');
  if (adoption.phase !== 'adopted')
    throw new Error(
      `Tenure does not manage the cluster; run ${COMMANDS.continue}, or ${COMMANDS.rollback}`,
    );
  const late = machines.filter(
    ({ report }) => report?.daemon !== 'new' || !(report.health?.leads || report.streams),
  );
  refuseProblems(
    terminal,
    late.map(
      ({ name }) =>
        `${name} does not stream under Tenure; start it, or run tenurectl member remove ${name}`,
    ),
  );
  return facts;
}
