/** The order of `migrate-config`: the secrets, then `/config`, then one file after the other. Pure. */

import { isDeepStrictEqual } from 'node:util';
import type { Tree } from '../../../base/objects.ts';
import {
  editedKeys,
  type FileEdit,
  planMigration,
  type Sources,
  type Unify,
} from '../../../machines/daemon/migration-plan.ts';
import { versionOf } from '../../../machines/secrets/secrets.ts';
import type { Step } from '../../../procedures/procedure.ts';
import { remainingKeys } from './plan-text.ts';

export interface DaemonFacts {
  /** Of the `/config` that it has applied. */
  readonly revision: number;
  readonly ownKeys: readonly string[];
  readonly pendingRestart: boolean;
}

export interface Facts extends Sources {
  readonly revision: number;
  readonly daemons: ReadonlyMap<string, DaemonFacts>;
  /** The machines and daemons that cannot take part. */
  readonly problems: readonly string[];
}

export type Action =
  | { readonly do: 'storeSecrets'; readonly secrets: ReadonlyMap<string, string> }
  | { readonly do: 'storeConfig'; readonly config: Tree; readonly revision: number }
  /** It also makes the daemon load the file. */
  | { readonly do: 'editFile'; readonly name: string; readonly edit: FileEdit };

export function nextStep(facts: Facts, unify: readonly Unify[]): Step<null, Action> {
  const { machines, daemons, revision } = facts;
  if (facts.problems.length > 0)
    return { kind: 'wait', why: `Waiting: ${facts.problems.join('; ')}` };
  const migration = planMigration(facts, unify);
  const { newSecrets, config, edits, problems } = migration;
  if (problems.length > 0) return { kind: 'stop', why: problems.join('; ') };
  const act = (why: string, action: Action): Step<null, Action> => ({ kind: 'act', why, action });
  // The plan holds only for daemons that have loaded their files.
  for (const { name, fileKeys } of machines)
    if (!isDeepStrictEqual(daemons.get(name)?.ownKeys.toSorted(), fileKeys.toSorted()))
      return act(`Reloading the daemon of ${name}`, {
        do: 'editFile',
        name,
        edit: { shared: [], defaults: [], dropped: [] },
      });
  if (newSecrets.size > 0)
    return act('Storing the secrets', { do: 'storeSecrets', secrets: newSecrets });
  for (const { name, secretsVersion } of machines)
    if (secretsVersion !== versionOf(facts.secrets))
      return {
        kind: 'wait',
        why: `Waiting for ${name} to receive the secrets; tenurectl member list shows its problems`,
      };
  if (!isDeepStrictEqual(config, facts.config))
    return act('Writing the dynamic configuration', { do: 'storeConfig', config, revision });
  for (const [name, daemon] of daemons)
    if (daemon.revision < revision)
      return { kind: 'wait', why: `Waiting for ${name} to apply the dynamic configuration` };
  // The leader comes last.
  for (const [name, edit] of [...edits].reverse())
    if (editedKeys(edit).length > 0)
      return act(`Editing main.yml on ${name}`, { do: 'editFile', name, edit });
  const left = remainingKeys(facts, migration).length;
  const pending = [...daemons].flatMap(([name, { pendingRestart }]) =>
    pendingRestart ? name : [],
  );
  const parts = [
    "the cluster holds the machines' shared settings",
    ...(left > 0 ? [`keys left in their files: ${left}`] : []),
    ...(pending.length > 0
      ? [
          `a restart is pending on ${pending.join(', ')}, so run tenurectl restart --rolling --pending`,
        ]
      : []),
  ];
  return { kind: 'done', why: parts.join('; ') };
}
