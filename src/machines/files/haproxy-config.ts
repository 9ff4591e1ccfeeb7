/**
 * haproxy.cfg, derived from the sample in deploy/haproxy. Machines take and leave a fixed set of server slots, so that
 * HAProxy needs no reload: after one, the old process stops its checks and would keep sessions on a lost primary.
 */
import { hostPort, localAddress } from '../layout.ts';
import { type Entry, MAX_MACHINES } from '../registry.ts';
import type { Machine } from '../settings.ts';

export const HAPROXY_SAMPLE = 'deploy/haproxy/haproxy.cfg';
const BACKENDS = ['leader', 'primary', 'replicas'] as const;

type Server = Pick<Entry, 'slot' | 'name' | 'address' | 'witness'>;

const begin = (backend: string): string =>
  `    # BEGIN ${backend}: tenure-machine rewrites these lines. Put options into default-server.\n`;
const END = '    # END\n';

function slotsOf(machines: readonly Server[]): [id: string, server: Server | undefined][] {
  return Array.from({ length: MAX_MACHINES }, (_, index) => [
    `m${index + 1}`,
    machines.find(({ slot, witness }) => slot === index + 1 && !witness),
  ]);
}

/** The sample with this machine's ports and TLS, and no server yet. */
export function haproxyConfig(machine: Machine, sample: string): string {
  const { address, layout, ports } = machine;
  const local = localAddress(address);
  const anywhere = local === address ? address : address.includes(':') ? '::' : '*';
  const tls = `check-ssl verify required ca-file ${layout.caCert}`;
  const options = {
    leader: `    # A check's TLS handshake must end within both of these, even on a busy primary. A failover does not
    # wait for them, because the new primary answers its pending check at once.
    timeout connect 1s
    default-server ${tls} inter 1s\n`,
    primary: '',
    replicas: `    # Each check is a TLS handshake, so these are less frequent than the defaults.
    timeout connect 1s
    default-server ${tls} inter 1s downinter 500ms\n`,
  };
  const backends = [...BACKENDS];
  const text = sample
    .replace(
      /^(#.*\n)+/,
      `# Port ${ports.primary} is the primary, port ${ports.replicas} any replica.\n# After a change, run: systemctl reload tenure-haproxy\n`,
    )
    // HAProxy runs in the foreground, where it prints the same events itself.
    .replace(/^ +log (stdout|global).*\n/gm, '')
    .replace(/^global\n/m, `$&    stats socket ${layout.haproxySocket} mode 600 level admin\n`)
    .replace(/bind (?:\*|127\.0\.0\.1):(5000|5001|7000|7001)\n/g, (_line, port: string) => {
      const host = Number(port) < 7000 ? anywhere : local;
      return `bind ${host}:${Number(port) + machine.cluster.port_offset}\n`;
    })
    .replace(/agent-addr \S+ agent-port \d+/, `agent-addr ${local} agent-port ${ports.agent}`)
    .replace(/(?: {4}server node\d .*\n)+/g, () => {
      const backend = backends.shift() ?? 'primary';
      return `${options[backend]}${begin(backend)}${END}`;
    });
  return withServers(machine, text, []);
}

/** Replaces the server lines, and keeps the rest of the file. */
export function withServers(machine: Machine, text: string, machines: readonly Server[]): string {
  const { ports } = machine;
  let result = text;
  for (const backend of BACKENDS) {
    const lines = slotsOf(machines).map(([id, server]) => {
      const host = server?.address ?? machine.address;
      const target = {
        leader: `${hostPort(host, ports.rest)} check`,
        primary: `${hostPort(host, ports.postgres)} agent-check agent-send "GET /${id} HTTP/1.0\\n\\n"`,
        replicas: `${hostPort(host, ports.postgres)} check port ${ports.rest}`,
      }[backend];
      return `    server ${id} ${target} ${server ? `# ${server.name}` : 'disabled'}\n`;
    });
    const block = new RegExp(`^ *# BEGIN ${backend}\\b[^]*?# END\\n`, 'm');
    if (!block.test(result))
      throw new Error(`${machine.layout.haproxy} lacks the lines "# BEGIN ${backend}" and "# END"`);
    result = result.replace(block, () => `${begin(backend)}${lines.join('')}${END}`);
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
