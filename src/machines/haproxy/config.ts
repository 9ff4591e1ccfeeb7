/**
 * The haproxy.cfg of `init` and `join`. Machines take and leave a fixed set of server slots, so that
 * HAProxy needs no reload: after one, the old process stops its checks and would keep sessions on a lost primary.
 */

import { readFile } from 'node:fs/promises';
import { serviceCommand } from '../../base/system-commands.ts';
import { bracketed } from '../../core/model/address.ts';
import { clientAddress, type Layout, localAddress } from '../layout.ts';
import { type Entry, MAX_MACHINES } from '../registry.ts';
import type { Machine } from '../settings.ts';
import { shipped } from '../system/services.ts';
import { loginQueueSections } from './login-queue.ts';
import { PLAIN_VARIABLE } from './primary-rules.ts';
import { editSections } from './sections.ts';
import {
  BACKENDS,
  type Backend,
  HAPROXY_DEFAULTS,
  haproxyText,
  indented,
  SLOT_USER_TIMEOUT,
  serverTarget,
} from './template.ts';

type Server = Pick<Entry, 'slot' | 'name' | 'address' | 'witness'>;

function slotsOf(machines: readonly Server[]): [id: string, server: Server | undefined][] {
  return Array.from({ length: MAX_MACHINES }, (_, index) => [
    `m${index + 1}`,
    machines.find(({ slot, witness }) => slot === index + 1 && !witness),
  ]);
}

/** @param agent the file lacks migration 3, and needs an agent check on each server of `primary` */
function serverLines(
  machine: Machine,
  backend: Backend,
  machines: readonly Server[],
  agent = false,
): string[] {
  const lines = slotsOf(machines).map(([id, server]) => {
    const { address } = server ?? machine;
    const target = serverTarget(backend, machine.ports, SLOT_USER_TIMEOUT);
    const check =
      agent && backend === 'primary' ? ` agent-check agent-send "GET /${id} HTTP/1.0\\n\\n"` : '';
    return `server ${id} ${bracketed(address)}:${target}${check} ${server ? `# ${server.name}` : 'disabled'}`;
  });
  const begin = `# BEGIN ${backend}: tenure-machine rewrites these lines. Put options into default-server.`;
  return [begin, ...lines, '# END'];
}

const tlsOptions = ({ caCert, serverCert }: Layout): string =>
  `check-ssl verify required ca-file ${caCert} crt ${serverCert}`;

/** The lines for an HAProxy without Lua, by section. They work like httpchk.cfg. */
export function plainRules({ layout, ports }: Machine): { global: string; primary: string } {
  return {
    global: indented([`set-var ${PLAIN_VARIABLE} int(1)`]),
    primary: indented([
      "# Without Lua, no connection is held, and a node's sessions are closed when it fails its checks.",
      'option httpchk OPTIONS /primary',
      'http-check send-state',
      'http-check expect status 200',
      'timeout connect 1s',
      'tcp-request inspect-delay 1s',
      `default-server check port ${ports.rest} ${tlsOptions(layout)} inter 1s downinter 500ms`,
    ]),
  };
}

/** The installed tenure.lua and login-queue.lua, for layout.haproxyScript. HAProxy loads a copy, because the installation can move. */
export async function haproxyScript(): Promise<string> {
  const header =
    '-- Written by tenure-machine. To change it, name a copy in lua-load in haproxy.cfg.';
  const read = (name: string) => readFile(shipped(`deploy/haproxy/${name}`), 'utf8');
  return `${header}\n${await read('tenure.lua')}\n${await read('login-queue.lua')}`;
}

/** PgBouncer connects to 127.0.0.1, which `::` includes only with v4v6 if net.ipv6.bindv6only is set. */
function clientBind(address: string, port: number): string {
  const host = clientAddress(address);
  if (host === '::') return `[::]:${port} v4v6`;
  return `${host === '0.0.0.0' ? '*' : host}:${port}`;
}

/** The queue follows the frontend `retry`, so that no `defaults` section of the operator comes in between. */
export function withLoginQueue(text: string, machine: Machine): string {
  return editSections(text, {
    'frontend retry': (section) => `${section.trimEnd()}\n\n${loginQueueSections(machine)}`,
  });
}

/** With this machine's ports and TLS, and no server yet. */
export function haproxyConfig(machine: Machine): string {
  const { address, layout, ports } = machine;
  const local = localAddress(address);
  const tls = tlsOptions(layout);
  const checks = {
    leader: [
      "# A check's TLS handshake must end within both of these, even on a busy primary. A failover does not",
      '# wait for them, because the new primary answers its pending check at once.',
      'timeout connect 1s',
      '# Without crt, HAProxy could take a new CA only by a reload.',
      `default-server ${tls} inter 1s`,
    ],
    primary: [],
    replicas: [
      '# Each check is a TLS handshake, so these are less frequent than the defaults.',
      'timeout connect 1s',
      `default-server ${tls} inter 1s downinter 500ms`,
    ],
  };
  const text = haproxyText({
    ...HAPROXY_DEFAULTS,
    // HAProxy runs in the foreground, where it prints the same events itself.
    logs: false,
    binds: {
      primary: clientBind(address, ports.primary),
      replicas: clientBind(address, ports.replicas),
      retry: `${local}:${ports.agent}`,
      stats: `${local}:${ports.stats}`,
    },
    script: layout.haproxyScript,
    withoutLua: plainRules(machine),
    longChecks: true,
    adminSocket: layout.haproxySocket,
    clientsFile: layout.haproxyClients,
    servers: (backend) => [...checks[backend], ...serverLines(machine, backend, [])],
  });
  return `# Port ${ports.primary} is the primary, port ${ports.replicas} any replica.
# After a change, run: ${serviceCommand('reload', 'tenure-haproxy')}

${withLoginQueue(text, machine)}`;
}

/** Replaces the server lines, and keeps the rest of the file. */
export function withServers(machine: Machine, text: string, machines: readonly Server[]): string {
  const agent = !text.includes('lua.wait_for_primary') && /^[^#\n]* agent-port /m.test(text);
  let result = text;
  for (const backend of BACKENDS) {
    const block = new RegExp(`^ *# BEGIN ${backend}\\b[^]*?# END$`, 'm');
    if (!block.test(result))
      throw new Error(`${machine.layout.haproxy} lacks the lines "# BEGIN ${backend}" and "# END"`);
    result = result.replace(block, () => indented(serverLines(machine, backend, machines, agent)));
  }
  return result;
}

/** The commands that give a running HAProxy the same servers. They change nothing when repeated. */
export function serverCommands(machines: readonly Server[]): string[] {
  return BACKENDS.flatMap((backend) =>
    slotsOf(machines).flatMap(([id, server]) =>
      (server ? [`addr ${server.address}`, 'state ready'] : ['state maint']).map(
        (change) => `set server ${backend}/${id} ${change}`,
      ),
    ),
  );
}
