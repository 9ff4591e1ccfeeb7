/** Whether the REST API authenticates requests that change the cluster. */
import { diagnosed, type Facts, type Results } from '../facts.ts';
import { editLocalFile } from '../remedies.ts';

export function* checkApi(facts: Facts): Results {
  for (const { name, api } of yield* diagnosed(facts))
    if (!api.password && !api.clientCertificates)
      yield {
        id: 'api.no-password',
        severity: 'warning',
        member: name,
        problem: 'The REST API requires neither a password nor a client certificate.',
        impact: `Anyone ${api.allowlist ? 'at an address in its allowlist' : 'who can reach it'} can switch over, reinitialize members, and run commands by changing the configuration.`,
        remedy: [
          editLocalFile(
            facts,
            name,
            'set restapi.authentication.username and password, the same on every member',
          ),
        ],
      };
}
