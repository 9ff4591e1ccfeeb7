/** The texts with which HAProxy and PgBouncer enforce `tenure.client_networks`. Pure. */
import { ALL_NETWORKS, IPV4_MAPPED, networkOf, subtract } from '../../base/net/networks.ts';
import { LOOPBACK } from '../../config/access.ts';
import { rejectLines, withRejectLines } from '../../postgres/conf/client-networks.ts';
import { clientsRule, indented } from '../files/haproxy-template.ts';
import type { Machine } from '../settings.ts';

/** Null: every address. */
export type Admitted = readonly string[] | null;

/** A new machine admits only itself until tenure-machine has read the list. */
export function onlyItself({ address }: Machine): Admitted {
  return [networkOf(address) ?? address, ...LOOPBACK];
}

/** HAProxy also tries an IPv4 client's mapped address, so that ::/0 would admit all of IPv4. */
export function haproxyPatterns(admitted: Admitted): readonly string[] {
  return admitted === null ? ALL_NETWORKS : [...new Set(subtract(admitted, [IPV4_MAPPED]))];
}

export function haproxyClientsText(admitted: Admitted): string {
  const header =
    '# Written by tenure-machine. Change tenure.client_networks with tenurectl edit-config.';
  return `${[header, ...haproxyPatterns(admitted)].join('\n')}\n`;
}

const SECTION = /^(?=[ \t]*(?:global|defaults|listen|frontend|backend)\s)/m;

/**
 * Adds the rule to each section that leads clients to PostgreSQL, and keeps the rest of the file.
 * @throws Error there is no such section
 */
export function withClientsRule(
  { layout, ports }: Pick<Machine, 'layout' | 'ports'>,
  text: string,
): string {
  const rule = clientsRule(layout.haproxyClients);
  const route = new RegExp(
    `^\\s*((listen|default_backend|use_backend)\\s+(primary|replicas)(\\s|$)|server\\s+\\S+\\s+\\S+:(${ports.postgres}|${ports.pgbouncer})\\b|bind\\s+\\S*:(${ports.primary}|${ports.replicas})\\b)`,
    'm',
  );
  // Only HAProxy itself connects to the frontend "agent".
  const takesClients = (section: string): boolean =>
    /^\s*(listen|frontend)\s+(?!agent\s)\S/.test(section) && route.test(section);
  const sections = text.split(SECTION);
  if (!sections.some(takesClients))
    throw new Error(`${layout.haproxy} has no section for port ${ports.primary}`);
  return sections
    .map((section) => {
      const [heading, ...lines] = section.split('\n');
      const first = lines.find((line) => /^\s*tcp-request\s+session\s/.test(line));
      if (!takesClients(section) || first?.trim().startsWith(rule)) return section;
      return [heading, indented([rule]), ...lines].join('\n');
    })
    .join('');
}

/** Before version 1.23, PgBouncer skips a rule that names replication, so such rules are separate and only where needed. */
export function pgbouncerRejectLines(admitted: Admitted, rules: string): string[] {
  const replicates = /^[^#\n]*\breplication\b/m.test(withRejectLines(rules, []));
  return rejectLines(admitted ?? undefined, replicates ? ['all', 'replication'] : ['all']);
}

export function pgbouncerHbaText(admitted: Admitted, method = 'scram-sha-256'): string {
  const rules = [
    '# tenure-machine keeps the following rules as they are.',
    `local all all ${method}`,
    ...ALL_NETWORKS.map((network) => `host all all ${network} ${method}`),
    '',
  ].join('\n');
  return withRejectLines(rules, pgbouncerRejectLines(admitted, rules));
}
