/** Checks that the tests on systemd machines share. */
import { afterEach, beforeEach, expect } from 'vitest';
import { connect, guarantee, query, type SteadyWriter, waitFor } from '../../support/lab/index.ts';
import type { Machine, Machines } from './machines.ts';
import { loginAt, type Tutorial } from './tutorial.ts';

/** vitest names only the slowest tests of a file that passes. */
export function printStepTimes(): void {
  beforeEach(({ task }) => {
    const began = performance.now();
    return () => {
      const seconds = ((performance.now() - began) / 1000).toFixed(1);
      process.stdout.write(`${seconds.padStart(6)} s  ${task.name}\n`);
    };
  });
}

/** For tests that build on each other. The failure comes with the machines' journals. */
export function stopAtFirstFailure(machines: Machines, tutorial: Tutorial): void {
  let failed = false;
  beforeEach(({ skip }) => skip(failed, 'an earlier step failed'));
  afterEach(async ({ task }) => {
    if (task.result?.state !== 'fail') return;
    failed = true;
    process.stderr.write(`${tutorial.transcript.slice(-2).join('\n')}\n`);
    for (const one of machines.all)
      process.stderr.write(`--- ${one.name}\n${await one.journal()}\n`);
  });
}

/** The address of the server that port 5000 of a machine leads to, which must be a primary with TLS. */
export async function primaryBehind(machine: Machine): Promise<string> {
  const [row] = await query<{ address: string }>(
    await loginAt(machine),
    `SELECT host(inet_server_addr()) AS address FROM pg_stat_ssl
     WHERE pid = pg_backend_pid() AND ssl AND NOT pg_is_in_recovery()`,
  );
  if (row === undefined) throw new Error(`port 5000 of ${machine.name} leads to no primary`);
  return row.address;
}

/** The standbys that stream over TLS and may confirm commits. */
export async function standbys(machine: Machine): Promise<string[]> {
  const rows = await query<{ name: string }>(
    await loginAt(machine),
    `SELECT application_name AS name FROM pg_stat_replication JOIN pg_stat_ssl USING (pid)
     WHERE ssl AND state = 'streaming' AND sync_state = 'quorum' ORDER BY 1`,
  );
  return rows.map(({ name }) => name);
}

export async function expectNoLostRow(machine: Machine, from: SteadyWriter): Promise<void> {
  await from.acknowledges(20);
  const acknowledged = from.acknowledged.map(({ id }) => id);
  const client = await connect(await loginAt(machine));
  try {
    const present = await from.ids(client);
    await guarantee('lost commit', () =>
      expect(acknowledged.filter((id) => !present.has(id))).toEqual([]),
    );
  } finally {
    await client.end();
  }
}

export const asRoot = (script: string): string =>
  `sudo bash -ec '${script.replaceAll("'", "'\\''")}'`;

/** Runs a statement on a machine's own server. */
export function psql(machine: Machine, sql: string): Promise<string> {
  return machine.run(`sudo -iu postgres psql -v ON_ERROR_STOP=1 -Atq <<'SQL'\n${sql}\nSQL`);
}

/** Waits until a command that reports a state succeeds with this output. */
export async function eventually(machine: Machine, command: string, wanted: RegExp): Promise<void> {
  const matches = async (seen: (text: string) => void) => {
    const output = await machine.run(command);
    seen(output);
    return wanted.test(output);
  };
  await waitFor(`${wanted} from ${command}`, 150_000, matches, 2000);
}

/**
 * Kills `tenurectl` when it announces a step for the first time, and runs it again until it ends by itself.
 * @returns the number of kills
 */
export async function killAtEachStep(
  machine: Machine,
  args: string,
  afterKill?: () => Promise<void>,
): Promise<number> {
  const seen = await machine.run('sudo mktemp -p /root');
  const script = `exec 3< <(exec tenurectl ${args} 2>&1); pid=$!
    while read -r line <&3; do
      echo "$line"
      step=\${line%%:*}
      [[ $step =~ ^([A-Z][a-z]+ing|.[0-9]+/[0-9]+.)\\  && $line != Waiting* && $line != *continuing ]] || continue
      grep -qxF "$step" ${seen} || { echo "$step" >> ${seen}; kill -9 $pid; exit 137; }
    done
    wait $pid`;
  for (let kills = 0; ; kills++) {
    const { code, output } = await machine.type(asRoot(script));
    if (code === 0) return kills;
    if (code !== 137) throw new Error(`tenurectl ${args}, after ${kills} kills:\n${output}`);
    await afterKill?.();
  }
}

/** Adds a machine with a new token. */
export async function joinThrough(contact: Machine, machine: Machine): Promise<string> {
  const printed = await contact.run('sudo tenurectl join-token create');
  return await machine.run(/(echo .*)?sudo tenurectl join .*/.exec(printed)?.[0] ?? printed);
}

/** The image holds these packages, because the machines have no way out. */
export async function installOptional(machines: readonly Machine[]): Promise<void> {
  const packages = '$(ls /var/cache/optional/*.deb | grep -v -e needrestart -e perl)';
  await Promise.all(
    machines.map((one) => one.run(`sudo dpkg -i ${packages} && sudo chown postgres /mnt/backups`)),
  );
}
