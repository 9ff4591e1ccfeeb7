/** `tenurectl rotate`. */

import * as z from 'zod';
import { clock } from '../../../base/clock.ts';
import { messageOf } from '../../../base/errors.ts';
import { parseJson } from '../../../core/model/input-limits.ts';
import { type Cluster, keysOfMachine, withCluster } from '../../../machines/cluster.ts';
import { clientsCa } from '../../../machines/layout.ts';
import { PGBOUNCER_ROLE } from '../../../machines/pgbouncer/config.ts';
import { rolePasswords } from '../../../machines/postgres/role-passwords.ts';
import { COMMANDS, type Mode, unfinished } from '../../../machines/rotation/record.ts';
import { readLocalSecrets } from '../../../machines/secrets/files.ts';
import { secretNames } from '../../../machines/secrets/secrets.ts';
import { type Machine, readPasswords } from '../../../machines/settings.ts';
import { COMPANY_SECRETS } from '../../../machines/tls/company-certificate.ts';
import { runProcedure } from '../../../procedures/runner.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import type { RotateOptions } from '../arguments.ts';
import { withSession } from '../session.ts';
import { act } from './actions.ts';
import { type Facts, type LoginCheck, observe } from './facts.ts';
import { checkLogins } from './login-check.ts';
import { type Action, nextStep, type State, stateSchema } from './next-step.ts';
import { lockedOutBy, offLines, planOf, siteLines } from './plan.ts';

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
  const files = { caCert: clientsCa(layout), passwords: layout.passwords };
  const setting = { layout: files, roles, superuser: settings.roles.superuser };
  const previous = await readPasswords(layout);
  const { rotation } = (await withCluster(layout, (cluster) => cluster.read())).registry;
  const isInterrupted = unfinished(rotation) === mode;
  const continued = mode !== 'finish' && isInterrupted && rotation?.passwords !== 'prepare';
  let off: readonly string[] = [];
  let [last, logins]: [Facts | undefined, LoginCheck | undefined] = [undefined, undefined];
  // Once there is another new CA, the registry no longer shows who missed the one before.
  let lockedOut: readonly string[] | undefined;
  await withSession(machine, terminal, (session) =>
    runProcedure<Facts, State, Action>(
      session,
      {
        kind: 'rotate',
        title: TITLES[mode],
        command: COMMANDS[mode],
        question: `Continue in cluster ${scope}?`,
        // The record of a run that was killed after its last step must not pass for a new rotation.
        stateSchema: isInterrupted ? stateSchema : null,
        // Each step connects anew, because this machine's certificates change.
        observe: async () => {
          last = await withCluster(layout, observe);
          lockedOut ??= mode === 'all' ? lockedOutBy(mode, last) : undefined;
          const silentSite = last.otherSite?.follows === null ? siteLines(mode, last) : [];
          off = [...offLines(mode, last, lockedOut), ...silentSite];
          return { ...last, logins, continued };
        },
        plan: (facts) => planOf(mode, facts, { ...setting, now: clock.wall().getTime() }),
        next: (facts, state) => nextStep(mode, facts, state),
        act: async (action) => {
          if (action.kind !== 'check-logins')
            return await withCluster(layout, (cluster) => act(cluster, action));
          logins = last && (await checkLogins(machine, last, previous));
          for (const line of logins?.warnings ?? []) terminal.warn(`Warning: ${line}`);
        },
      },
      options,
    ),
  );
  if (options.dryRun) return;
  const again = continued
    ? [`If a password has leaked since the interrupted run, run ${COMMANDS[mode]} again.`]
    : [];
  const kept =
    mode === 'all'
      ? []
      : await withCluster(layout, keptCredentials).catch((error: unknown) => [
          `The API tokens and secrets are unchanged, and could not be listed: ${messageOf(error)}`,
        ]);
  terminal.say(['', ...whatRemains(mode, machine), ...again, ...off, ...kept].join('\n'));
}

function whatRemains(mode: Mode, { layout }: Machine): string[] {
  if (mode === 'finish')
    return [
      `Applications still trust the previous CA, until they get ${clientsCa(layout)} once more.`,
    ];
  const passwords = `The new passwords are in ${layout.passwords}.`;
  const risk = 'a removed machine can still read and write etcd, and so control the cluster.';
  if (mode === 'passwords') return [passwords, `The CA and the keys are unchanged: ${risk}`];
  return [
    passwords,
    `Give ${clientsCa(layout)} to all applications, then run: ${COMMANDS.finish}`,
    `Until then, ${risk}`,
  ];
}

/** What a removed machine may also know, and only the operator can replace. */
async function keptCredentials({ machine, etcd }: Cluster): Promise<string[]> {
  const { kvs } = await etcd.read(keysOfMachine(machine).tokens, false);
  const stored = tokenNamesSchema.safeParse(parseJson(kvs[0]?.value ?? '')).data;
  const tokens = (stored?.tokens ?? []).map(({ name }) => name);
  const all = secretNames(await readLocalSecrets(machine.layout));
  const secrets = all.filter((name) => !COMPANY_SECRETS.includes(name));
  const lines = [
    tokens.length > 0 &&
      `These API tokens stay valid: ${tokens.join(', ')}. End one with tenurectl token revoke.`,
    secrets.length > 0 &&
      `These secrets are unchanged: ${secrets.join(', ')}. If a removed machine had them, replace them at their provider, and run tenurectl secret set.`,
    secrets.length < all.length &&
      'PostgreSQL and PgBouncer keep your certificate. If a removed machine had its key, get a new one, and run tenurectl certificate set.',
    !machine.cluster.own_etcd &&
      'The credentials for the external etcd are unchanged. A removed machine can use etcd until you replace them there.',
  ];
  return lines.filter((one) => one !== false);
}
