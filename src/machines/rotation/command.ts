/** `tenurectl rotate`. */

import * as z from 'zod';
import { parseJson } from '../../core/model/input-limits.ts';
import type { RotateOptions } from '../../ctl/machine-commands.ts';
import { runProcedure } from '../../ctl/maintenance/runner.ts';
import type { Terminal } from '../../ctl/session.ts';
import { keysOf } from '../../store/codec/keys.ts';
import { type Cluster, NAMESPACE } from '../cluster.ts';
import { withCluster } from '../commands/readiness.ts';
import { PGBOUNCER_ROLE } from '../files/pgbouncer-config.ts';
import { clock } from '../programs.ts';
import { rolePasswords } from '../role-passwords.ts';
import { readLocalSecrets } from '../secrets/files.ts';
import { secretNames } from '../secrets/secrets.ts';
import { withSession } from '../session.ts';
import type { Machine } from '../settings.ts';
import { act } from './actions.ts';
import { type Facts, observe } from './facts.ts';
import { type Action, nextStep, type State, stateSchema } from './next-step.ts';
import { offLines, planOf } from './plan.ts';
import { COMMANDS, type Mode } from './record.ts';

const tokenNamesSchema = z.object({ tokens: z.array(z.object({ name: z.string() })) });

const TITLES: Readonly<Record<Mode, string>> = {
  all: 'Rotating the credentials',
  passwords: 'Rotating the passwords',
  finish: 'Changing to the new CA',
};

export async function rotate(
  terminal: Terminal,
  machine: Machine,
  options: RotateOptions,
): Promise<void> {
  const { layout, scope, cluster: settings } = machine;
  if (machine.witness)
    throw new Error('a witness has no passwords; run this on a database machine');
  const mode = options.finish ? 'finish' : options.passwords ? 'passwords' : 'all';
  const roles = [...(await rolePasswords(machine)).keys()].filter(
    (role) => settings.pgbouncer || role !== PGBOUNCER_ROLE,
  );
  const setting = { layout, roles, superuser: settings.roles.superuser };
  let off: readonly string[] = [];
  await withSession(machine, terminal, (session) =>
    runProcedure<Facts, State, Action>(
      session,
      {
        kind: 'rotate',
        title: TITLES[mode],
        command: COMMANDS[mode],
        question: `Continue in cluster ${scope}?`,
        stateSchema,
        // Each step connects anew, because this machine's certificates change.
        observe: async () => {
          const facts = await withCluster(layout, observe);
          off = offLines(mode, facts);
          return facts;
        },
        plan: (facts) => planOf(mode, facts, { ...setting, now: clock.wall().getTime() }),
        next: (facts, state) => nextStep(mode, facts, state),
        act: (action) => withCluster(layout, (cluster) => act(cluster, action)),
      },
      options,
    ),
  );
  if (options.dryRun) return;
  const kept = mode === 'all' ? [] : await withCluster(layout, keptCredentials);
  terminal.say(['', ...whatRemains(mode, machine), ...off, ...kept].join('\n'));
}

function whatRemains(mode: Mode, { layout }: Machine): string[] {
  if (mode === 'finish')
    return [`Applications still trust the previous CA, until they get ${layout.caCert} once more.`];
  const passwords = `The new passwords are in ${layout.passwords}.`;
  const risk = 'a removed machine can still read and write etcd, and so control the cluster.';
  if (mode === 'passwords') return [passwords, `The CA and the keys are unchanged: ${risk}`];
  return [
    passwords,
    `Give ${layout.caCert} to all applications, then run: ${COMMANDS.finish}`,
    `Until then, ${risk}`,
  ];
}

/** What a removed machine may also know, and only the operator can replace. */
async function keptCredentials({ machine, etcd }: Cluster): Promise<string[]> {
  const { kvs } = await etcd.read(keysOf(NAMESPACE, machine.scope).tokens, false);
  const stored = tokenNamesSchema.safeParse(parseJson(kvs[0]?.value ?? '')).data;
  const tokens = (stored?.tokens ?? []).map(({ name }) => name);
  const secrets = secretNames(await readLocalSecrets(machine.layout));
  const lines = [
    tokens.length > 0 &&
      `These API tokens stay valid: ${tokens.join(', ')}. End one with tenurectl token revoke.`,
    secrets.length > 0 &&
      `These secrets are unchanged: ${secrets.join(', ')}. If a removed machine had them, replace them at their provider, and run tenurectl secret set.`,
    !machine.cluster.own_etcd &&
      'The credentials for the external etcd are unchanged. A removed machine can use etcd until you replace them there.',
  ];
  return lines.filter((one) => one !== false);
}
