/** The link to the other site of `tenurectl init --standby-of`. */
import { sudo } from '../../base/system-commands.ts';
import type { OtherSite } from '../../protocol/other-site.ts';
import { type Facts, type Finding, megabytes, need, type Results, step } from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { withOptions } from '../remedies.ts';

export const SITES_FINDINGS: FindingKinds = {
  'sites.link-stalled': { cluster: true, passes: 'always' },
  'sites.needs-rejoin': { cluster: true },
  'sites.no-primary': { cluster: true, passes: 'always' },
  'sites.two-primaries': { cluster: true },
};

export function* checkSites(facts: Facts): Results {
  const site = facts.otherSite && (yield* need(null, facts.otherSite));
  if (!site || site.why === null) return;
  const problem = `${site.why}.`;
  yield { severity: 'error', member: null, problem, ...findingOf(facts, site) };
}

function findingOf(facts: Facts, site: OtherSite): Pick<Finding, 'id' | 'impact' | 'remedy'> {
  const { name, isPrimaryHere, state, lossSeconds, lagBytes } = site;
  const [primary, standby] = isPrimaryHere ? [facts.scope, name] : [name, facts.scope];
  const at = (scope: string, command: string): string =>
    scope === facts.scope
      ? withOptions(facts, `tenurectl ${command}`)
      : sudo(`tenurectl ${command}`);
  if (state === 'two-primaries')
    return {
      id: 'sites.two-primaries',
      impact: 'Both sites may accept writes, and the commits of one will have to be given up.',
      remedy: [
        step(
          'The site that was promoted earlier stops by itself, unless it is paused or its tenure-machine is down.',
        ),
        step('At that site, run tenurectl resume, or else tenurectl demote-cluster.'),
      ],
    };
  if (state === 'no-primary')
    return {
      id: 'sites.no-primary',
      impact: 'Neither site accepts writes.',
      remedy: [step('Continue the interrupted move', at(facts.scope, 'switchover-site'))],
    };
  if (state === 'needs-rejoin')
    return {
      id: 'sites.needs-rejoin',
      impact: `${standby} could not take the place of ${primary}.`,
      remedy: [step(`On a database machine of ${standby}`, at(standby, 'rejoin-site'))],
    };
  const loss = lossSeconds === null ? 'its latest commits' : `up to ${lossSeconds} s of commits`;
  const kept = lagBytes ? ` (${megabytes(lagBytes)} at the last count)` : '';
  return {
    id: 'sites.link-stalled',
    impact: `The loss of ${primary} would cost ${loss}. It keeps their WAL${kept} until max_slot_wal_keep_size is reached; ${standby} then needs a clone.`,
    remedy: [
      step(`Check the network between the sites, and run tenurectl doctor at ${name}.`),
      isPrimaryHere
        ? step(`Only if ${name} is gone for good`, at(facts.scope, 'remove-site'))
        : step(`Only if ${name} is lost`, at(facts.scope, 'promote-cluster')),
    ],
  };
}
