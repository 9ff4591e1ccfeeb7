/** HAProxy's runtime API. */
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import type { Layout } from '../layout.ts';
import { PLAIN_VARIABLE } from './primary-rules.ts';
import { RULES_VERSION, VERSION_VARIABLE } from './template.ts';

const HAPROXY_MS = 5000;

/** @returns the lines of the answers, without the empty ones. @throws Error one of them does not match `accepted` */
export async function askHaproxy(
  { haproxySocket }: Layout,
  commands: readonly string[],
  accepted = /^/,
  timeoutMs = HAPROXY_MS,
): Promise<string[]> {
  const socket = connect({ path: haproxySocket, timeout: timeoutMs });
  socket.on('timeout', () => socket.destroy(new Error('HAProxy does not answer')));
  socket.write(`${commands.join(';')}\n`);
  const lines = (await text(socket)).split('\n').filter((line) => line !== '');
  const refused = lines.find((line) => !accepted.test(line));
  if (refused !== undefined) throw new Error(`HAProxy answered: ${refused}`);
  return lines;
}

/** Stops or resumes listening on all of HAProxy's ports. */
export async function switchFrontends(layout: Layout, action: 'enable' | 'disable'): Promise<void> {
  const [_heading, ...rows] = await askHaproxy(layout, ['show stat -1 1 -1']);
  const commands = rows.map((row) => `${action} frontend ${row.split(',')[0]}`);
  await askHaproxy(layout, commands);
}

/** 0: the process has no such variable. */
async function readVariable(layout: Layout, name: string): Promise<number> {
  const [answer] = await askHaproxy(layout, [`get var ${name}`]);
  if (answer === undefined) throw new Error('HAProxy does not answer');
  return Number(/value=<(\d+)>/.exec(answer)?.[1] ?? 0);
}

/** False: HAProxy has loaded a file that lacked a migration. */
export async function runsPresentRules(layout: Layout): Promise<boolean> {
  return (await readVariable(layout, VERSION_VARIABLE)) >= RULES_VERSION;
}

export async function runsWithoutLua(layout: Layout): Promise<boolean> {
  return (await readVariable(layout, PLAIN_VARIABLE)) > 0;
}
