/** Whether the REST API has a login, and whether sample passwords are in use. Each is reported once for all members. */
import { reloadMeans } from '../../base/system-commands.ts';
import type { Diagnostics } from '../../protocol/diagnostics.ts';
import { diagnosed, type Facts, type Results, type Step, step } from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { tenurectl } from '../remedies.ts';

export const API_FINDINGS: FindingKinds = {
  'api.no-password': { followsConfiguration: true },
  'api.sample-password': {
    followsConfiguration: true,
    publicProblem: 'A configuration file has a value that must be replaced.',
  },
};

export function* checkApi(facts: Facts): Results {
  const members = yield* diagnosed(facts);
  const open = members.filter(({ api }) => !api.password && !api.clientCertificates);
  if (open.length > 0)
    yield {
      id: 'api.no-password',
      severity: 'warning',
      member: soleName(open),
      problem: `The REST API of ${namesOf(open).join(', ')} requires neither a password nor a client certificate.`,
      impact: `Anyone ${open.every(({ api }) => api.allowlist) ? 'at an address in its allowlist' : 'who can reach it'} can switch over, reinitialize members, and run commands by changing the configuration.`,
      remedy: [
        editFiles(
          facts,
          open,
          'set restapi.authentication.username and password, the same on every member',
        ),
      ],
    };
  const sampled = members.filter(({ samplePasswords }) => samplePasswords.length > 0);
  const keys = [...new Set(sampled.flatMap(({ samplePasswords }) => samplePasswords))];
  if (sampled.length > 0)
    yield {
      id: 'api.sample-password',
      severity: 'warning',
      member: soleName(sampled),
      problem: `The configuration of ${namesOf(sampled).join(', ')} has a sample password in ${keys.join(', ')}.`,
      impact: 'These passwords are public, so anyone who can reach the port can log in.',
      remedy: [
        ...(keys.some((key) => key.startsWith('postgresql.'))
          ? [
              step(
                "Change the passwords of the PostgreSQL roles on the primary, with psql's \\password",
              ),
            ]
          : []),
        editFiles(facts, sampled, 'set your own passwords, the same on every member'),
      ],
    };
}

const namesOf = (members: readonly Diagnostics[]): string[] =>
  members.map(({ name }) => name).sort();

function soleName([first, ...others]: readonly Diagnostics[]): string | null {
  return others.length === 0 ? (first?.name ?? null) : null;
}

/** `tenurectl reload` would log in with the new password, which the daemon does not know yet. */
function editFiles(facts: Facts, members: readonly Diagnostics[], change: string): Step {
  const names = namesOf(members);
  const text = `In the configuration file of ${names.join(', ')}, ${change}`;
  return members.some(({ api }) => api.password)
    ? step(`${text}; then reload each daemon with ${reloadMeans()}`)
    : step(`${text}; then reload`, tenurectl(facts, 'reload', names));
}
