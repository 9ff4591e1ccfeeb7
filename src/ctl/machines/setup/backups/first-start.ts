/** Hands what the journal holds to the daemon and to etcd, each once. */
import { join } from 'node:path';
import { exists, writeAtomically } from '../../../../base/files.ts';
import { sudo } from '../../../../base/system-commands.ts';
import { withSharedBackup } from '../../../../config/cluster-backup.ts';
import { CACHE_FILE } from '../../../../config/dynamic.ts';
import { shell } from '../../../../health/remedies.ts';
import { NAMESPACE } from '../../../../machines/cluster.ts';
import type { Layout } from '../../../../machines/layout.ts';
import { editYaml, type Machine } from '../../../../machines/settings.ts';
import { readControlHeader } from '../../../../postgres/wal/controlfile.ts';
import type { Step } from '../../../../procedures/step-list.ts';
import type { Terminal } from '../../../../procedures/terminal.ts';
import { keysOf } from '../../../../store/codec/keys.ts';
import type { Condition } from '../../readiness.ts';
import { readJournal, writeJournal } from './journal.ts';

/** Extends the step that writes main.yml. No service starts before it has ended. */
export function withInitialSettings(step: Step, layout: Layout): Step {
  const run = async (): Promise<void> => {
    await step.run();
    const journal = await readJournal(layout);
    if (journal?.phase !== 'preparing') return;
    const { backup, restore } = journal;
    if (restore?.result !== undefined) {
      const dynamic = withSharedBackup(restore.result.dynamic, backup);
      const rules = Object.entries(restore.result.rules).map(([key, lines]) => [
        `postgresql.${key}`,
        lines,
      ]);
      await writeAtomically(join(restore.dataDir, CACHE_FILE), JSON.stringify(dynamic), 0o600);
      // Without a bootstrap section, the daemon never puts an empty cluster in the place of the restored one.
      await editYaml(layout.tenure, { bootstrap: undefined, ...Object.fromEntries(rules) });
    } else if (backup !== undefined)
      await editYaml(layout.tenure, { 'bootstrap.dcs.tenure.backup': backup });
    await writeJournal(layout, { ...journal, passwords: undefined, phase: 'written' });
  };
  return { ...step, run };
}

/** A daemon that has data and finds etcd empty would first wait for a former primary. */
export const registersRestore: Condition = async (
  { machine: { layout, scope }, etcd },
  { view },
) => {
  const journal = await readJournal(layout);
  if (journal?.phase !== 'written' || journal.restore?.result === undefined) return null;
  const { dataDir, result } = journal.restore;
  const keys = keysOf(NAMESPACE, scope);
  const config = JSON.stringify(withSharedBackup(result.dynamic, journal.backup));
  await etcd.replace(keys.initialize, 0, {
    [keys.initialize]: (await readControlHeader(dataDir)).systemIdentifier,
    ...(view.config.kind === 'absent' && { [keys.config]: config }),
  });
  await writeJournal(layout, { ...journal, phase: 'registered' });
  return null;
};

export async function reportRestore(
  terminal: Terminal,
  { layout, ports, cluster }: Machine,
): Promise<void> {
  const { restore, backup } = (await readJournal(layout)) ?? {};
  if (restore === undefined) return;
  const file = (name: string): string => join(`${restore.dataDir}.tenure`, 'restore', name);
  terminal.say(
    `\nApplications need the new ${layout.caCert}. The restore's report is ${file('report.txt')}.`,
  );
  if (backup === undefined) terminal.say('This copy takes no backups.');
  else
    terminal.say(
      'New commits can be restored once the new stanza has a backup; see tenurectl backup list.',
    );
  const psql = [
    '-u',
    cluster.roles.superuser,
    'psql',
    '-h',
    layout.sockets,
    '-p',
    String(ports.postgres),
    '-d',
    'postgres',
    '-f',
  ];
  const commands = { 'enable.sql': psql, 'left-out.yml': ['tenurectl', 'edit-config', '--apply'] };
  const lines: string[] = [];
  for (const [name, words] of Object.entries(commands))
    if (await exists(file(name))) lines.push(`  ${sudo(shell(...words, file(name)))}`);
  if (lines.length > 0)
    terminal.say(
      `If the source is gone, read these files and bring back what was disabled:\n${lines.join('\n')}`,
    );
}
