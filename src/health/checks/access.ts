/** Whether `tenure.client_networks` is in force, and which pg_hba rules the proxies of `init` make void. */
import { ALL_NETWORKS, covers } from '../../base/net/networks.ts';
import { RESTRICT_CLIENTS } from '../../config/access.ts';
import type { Diagnostics, HbaFacts } from '../../protocol/diagnostics.ts';
import { diagnosticsOf, type Facts, type Results, type Step, step } from '../facts.ts';
import { ruleText } from '../hba-verdict.ts';
import { editConfig } from '../remedies.ts';
import { type VoidRule, voidRules } from '../void-rules.ts';

type Access = NonNullable<Diagnostics['access']>;

/** From any member, because a daemon that has not read `/config` reports nothing. */
function accessOf(facts: Facts): Access | undefined {
  return facts.members.map(({ name }) => diagnosticsOf(facts, name)?.access).find(Boolean);
}

/** The step that lists `address`. Null: `tenure.client_networks` does not exclude it. */
export function listAddress(facts: Facts, address: string): Step | null {
  const { clients, machines } = accessOf(facts) ?? {};
  if (!clients || !machines || covers([...clients, ...machines, '127.0.0.1', '::1'], address))
    return null;
  const list = JSON.stringify([...clients, address]);
  return step(`To admit ${address}, list it`, editConfig(facts, `tenure.client_networks=${list}`));
}

export function* checkAccess(facts: Facts, name: string, hba: HbaFacts): Results {
  const { clients = null, machines, ignored = [] } = accessOf(facts) ?? {};
  for (const { key, why } of ignored)
    yield {
      id: 'hba.key-ignored',
      severity: 'error',
      member: null,
      problem: `${why}.`,
      impact: 'The configuration states something that is not in force.',
      remedy: [step('Correct the key, or remove it', editConfig(facts, `tenure.${key}=null`))],
    };
  if (!machines) return;
  if (clients && !ALL_NETWORKS.every((one) => covers(clients, one)) && !hba.networkRules)
    yield {
      id: 'hba.networks-not-enforced',
      severity: 'error',
      member: name,
      problem: `${hba.file} lacks the rules for tenure.client_networks.`,
      impact: `Clients outside that list can connect directly to PostgreSQL on ${name}.`,
      remedy: [
        step(
          `Run the current release on ${name}, let its daemon write that file, and do not set hba_file with ALTER SYSTEM`,
        ),
      ],
    };
  for (const { address, user, replicates } of hba.excludedSessions ?? [])
    yield {
      id: 'hba.session-excluded',
      severity: 'warning',
      member: name,
      problem: `${user} has a ${replicates ? 'replication connection' : 'session'} from ${address}, which is outside tenure.client_networks.`,
      impact: 'It stays open, but cannot connect again, as after a failover.',
      remedy: [
        listAddress(facts, address) ?? [],
        step('To exclude it now, end it with pg_terminate_backend'),
      ].flat(),
    };
  if (accessOf(facts)?.proxiesClosed) return;
  for (const found of voidRules(hba.rules.slice(hba.networkRules), machines, clients))
    yield {
      id: 'hba.void-behind-proxy',
      severity: 'warning',
      member: null,
      problem: `The pg_hba rule [${ruleText(found.rule)}] is void behind HAProxy and PgBouncer, where PostgreSQL sees a machine's address instead of the client's.`,
      impact: impactOf(found),
      remedy: [
        step(
          'Take the address out of the rule, and list the clients in tenure.client_networks',
          editConfig(facts),
        ),
        step(
          `Or put the same rule with the method reject before it, for ${machines.join(', ')} or their subnet, and let these clients connect directly`,
          'tenurectl connection --direct',
        ),
      ],
    };
}

export function* checkProxies({ ownEtcd }: Facts): Results {
  const machines = ownEtcd?.known ? (ownEtcd.value?.machines ?? []) : [];
  for (const { name, problems } of machines)
    for (const problem of problems.filter((one) => one.includes(RESTRICT_CLIENTS)))
      yield {
        id: 'hba.networks-not-enforced',
        severity: 'error',
        member: name,
        problem: `tenure-machine ${problem}.`,
        impact: 'That proxy admits the same clients as before.',
        remedy: [step('Remove the cause; tenure-machine keeps trying', 'tenurectl member list')],
      };
}

function impactOf({ rule: { address, method }, matchesProxied }: VoidRule): string {
  if (matchesProxied === null)
    return `Through a proxy, it matches by whether the machine is ${address}.`;
  if (matchesProxied) return `Through a proxy, it also matches clients outside ${address}.`;
  return method === 'reject'
    ? `A client in ${address} avoids it by using a proxy.`
    : `It does not match a client in ${address} that uses a proxy.`;
}
