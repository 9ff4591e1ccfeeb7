/** Checks that the tests on systemd machines share. */
import { afterEach, beforeEach, expect } from 'vitest';
import { connect, guarantee, query, type SteadyWriter } from '../../support/lab/index.ts';
import type { Machine, Machines } from './machines.ts';
import { loginAt, type Tutorial } from './tutorial.ts';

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
