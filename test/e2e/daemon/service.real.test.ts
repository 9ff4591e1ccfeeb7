/** The daemon as a service: what systemd hears, what PostgreSQL inherits, and what a killed daemon leaves behind. */

import { spawn } from 'node:child_process';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { isAlive } from '../../../src/base/proc.ts';
import { findGuards } from '../../../src/fence/guard-start.ts';
import { openFiles } from '../../support/descriptors.ts';
import { Cluster, guarantee, Lab, type Node, waitFor } from '../../support/lab/index.ts';

vi.setConfig({ testTimeout: 120_000 });

const DEADLINE_MS = 20_000;
/** Prints the first line of each datagram. */
const RECEIVER = String.raw`
  use Socket; $| = 1;
  socket(my $socket, AF_UNIX, SOCK_DGRAM, 0) or die $!;
  bind($socket, pack('S', AF_UNIX) . $ARGV[0] =~ s/^@/\0/r) or die $!;
  print "listening\n";
  while (sysread($socket, my $message, 4096)) { print $message =~ s/\n.*//sr, "\n" }`;

let lab: Lab;
beforeEach(() => {
  lab = Lab.open();
});
afterEach(() => lab.close());

async function start(env: Record<string, string>): Promise<Node> {
  return (await Cluster.start(lab, { nodes: 1, haproxy: false, env })).node('n1');
}

/** From a program that PostgreSQL runs: the server overwrites its own /proc/PID/environ. */
async function inherited(node: Node): Promise<string[]> {
  await node.query("CREATE TABLE env (line text); COPY env FROM PROGRAM 'env'");
  const sql = "SELECT line FROM env WHERE line ~ '^((PG_)?MALLOC|UV|GRPC|NOTIFY|TENURE)_'";
  return (await node.query<{ line: string }>(sql)).map(({ line }) => line);
}

function datagramSockets(pid: number | undefined): string[] {
  const links = openFiles(pid);
  return readFileSync('/proc/net/unix', 'utf8')
    .split('\n')
    .map((line) => line.split(/ +/))
    .filter((fields) => fields[4] === '0002')
    .map((fields) => `socket:[${fields[6]}]`)
    .filter((socket) => links.includes(socket));
}

it.each([
  { prefix: '', arenas: '', expected: [] },
  { prefix: '@', arenas: '8', expected: ['MALLOC_ARENA_MAX=8'] },
])(
  "serves Patroni's unit: socket $prefix, PG_MALLOC_ARENA_MAX $arenas",
  async ({ prefix, arenas, expected }) => {
    const address = prefix + join(lab.folder, 'notify');
    const receiver = spawn('perl', ['-e', RECEIVER, address]);
    onTestFinished(() => void receiver.kill('SIGKILL'));
    const heard: string[] = [];
    createInterface(receiver.stdout).on('line', (line) => heard.push(line));
    await waitFor('the socket', DEADLINE_MS, () => heard.shift());
    const node = await start({
      NOTIFY_SOCKET: address,
      MALLOC_ARENA_MAX: '1',
      PG_MALLOC_ARENA_MAX: arenas,
    });
    expect.soft(await inherited(node)).toEqual(expected);
    expect(heard).toEqual(['READY=1']);
    // NotifyAccess=main: the main process itself has to send.
    expect(datagramSockets(node.daemon?.pid)).toHaveLength(1);
    expect(datagramSockets(node.postmaster()?.pid)).toEqual([]);
    node.daemon?.signal('SIGHUP');
    await waitFor('the reload', DEADLINE_MS, () => heard.length === 3);
    await node.stop();
    await expect.poll(() => heard).toEqual(['READY=1', 'RELOADING=1', 'READY=1', 'STOPPING=1']);
  },
);

it("the launcher's variables apply to the daemon alone", async () => {
  const node = await start({});
  expect(await inherited(node)).toEqual([]);
  expect(readdirSync(`/proc/${node.daemon?.pid}/task`).length).toBeGreaterThan(16);
});

it('the guard of a killed daemon exits when the data directory is deleted', async () => {
  const node = await start({});
  const { dataDir } = node;
  const guards = findGuards({ dataDir, stateDir: `${dataDir}.tenure`, commands: [] });
  await node.kill();
  await guarantee('two writers', () =>
    waitFor('the guard to fire', DEADLINE_MS, () => node.postgresProcesses().length === 0),
  );
  expect(guards.filter(isAlive)).toHaveLength(1);
  rmSync(dataDir, { recursive: true });
  await waitFor('the guard to exit', DEADLINE_MS, () => !guards.some(isAlive));
});
