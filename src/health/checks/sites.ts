/** The link to the other site of `tenurectl init --standby-of`. */
import { sudo } from '../../base/system-commands.ts';
import type { OtherSite, OwnWal } from '../../protocol/other-site.ts';
import { sizeText } from '../../protocol/resources.ts';
import { diagnosticsOf, type Facts, type Finding, need, type Results, step } from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { shell, withOptions } from '../remedies.ts';

export const SITES_FINDINGS: FindingKinds = {
  'sites.drill': { cluster: true },
  'sites.former-data': {},
  'sites.link-stalled': { cluster: true, passes: 'always' },
  'sites.needs-rejoin': { cluster: true },
  'sites.no-primary': { cluster: true, passes: 'always' },
  'sites.two-primaries': { cluster: true },
};

export const hasSiteFacts = (facts: Facts): boolean =>
  Boolean(facts.otherSite) ||
  facts.members.some(({ name }) => diagnosticsOf(facts, name)?.formerData);

export function* checkSites(facts: Facts): Results {
  yield* checkFormerData(facts);
  const site = facts.otherSite && (yield* need(null, facts.otherSite));
  if (!site || site.why === null) return;
  const split = site.split ? ` ${splitText(facts.scope, site.name, site.split)}` : '';
  const found = findingOf(facts, site);
  const severity = found.id === 'sites.drill' ? 'warning' : 'error';
  yield { severity, member: null, problem: `${site.why}.${split}`, ...found };
}

function* checkFormerData(facts: Facts): Results {
  for (const { name } of facts.members) {
    const folder = diagnosticsOf(facts, name)?.formerData;
    if (folder !== undefined)
      yield {
        id: 'sites.former-data',
        severity: 'warning',
        member: name,
        problem: `${folder} has the data from before a clone by rejoin-site. The site was promoted before that clone streamed.`,
        impact: 'They take up room, and may have commits that the present data lack.',
        remedy: [
          step(`See their size on ${name}`, sudo(shell('du', '-sh', folder))),
          step(
            'Delete that folder once you do not need it. The daemon does so when the member next streams.',
          ),
        ],
      };
  }
}

/** What only each of two sites has, in two sentences. */
export function splitText(
  scope: string,
  other: string,
  { here, there }: NonNullable<OtherSite['split']>,
): string {
  return `${ownText(scope, here)} ${ownText(other, there)}`;
}

function ownText(scope: string, { bytes, commits }: OwnWal): string {
  if (bytes === 0 || (commits?.count === 0 && commits.complete))
    return `${scope} has no commit of its own.`;
  if (!commits?.count)
    return `Only ${scope} has ${sizeText(bytes)} of WAL, whose commits were not counted.`;
  const { count, complete, times } = commits;
  return `Only ${scope} has ${complete ? '' : 'at least '}${count} ${count === 1 ? 'commit' : 'commits'}, from ${times[0]} to ${times[1]}.`;
}

function findingOf(facts: Facts, site: OtherSite): Pick<Finding, 'id' | 'impact' | 'remedy'> {
  const { name, isPrimaryHere, state, lossSeconds, lagBytes, role, otherRole } = site;
  const [primary, standby] = isPrimaryHere ? [facts.scope, name] : [name, facts.scope];
  const at = (scope: string, command: string): string =>
    scope === facts.scope
      ? withOptions(facts, `tenurectl ${command}`)
      : sudo(`tenurectl ${command}`);
  const keep = (kept: string, where: string, command: string) =>
    step(`To keep ${kept}, run this on a database machine of ${where}`, at(where, command));
  const roles = [role, otherRole];
  if (role === 'drill' || (otherRole === 'drill' && isPrimaryHere)) {
    const [open, closed] = role === 'drill' ? [facts.scope, name] : [name, facts.scope];
    return {
      id: 'sites.drill',
      impact: `${open} receives nothing, so the loss of ${closed} would cost every commit since the drill began.`,
      remedy: [
        step(
          `To end the drill, run this on a database machine of ${open}`,
          at(open, 'rejoin-site'),
        ),
      ],
    };
  }
  if (state === 'two-primaries')
    return {
      id: 'sites.two-primaries',
      impact: 'Both sites may accept writes, and the commits of one will have to be given up.',
      remedy: [
        step(
          'The site that was promoted earlier stops by itself, unless its tenure-machine is down.',
        ),
        step('Start tenure-machine at that site, or run tenurectl demote-cluster there.'),
      ],
    };
  if (state === 'no-primary') {
    const isMove = roles.every((one) => one === 'standby' || one === undefined);
    const candidates = otherRole === 'drill' ? [facts.scope] : [facts.scope, name];
    return {
      id: 'sites.no-primary',
      impact: "Neither site accepts the applications' writes.",
      remedy: isMove
        ? [
            step(
              'tenure-machine ends an interrupted move by itself. To do that now',
              at(facts.scope, 'switchover-site --resume'),
            ),
          ]
        : candidates.map((one) => keep(one, one, 'promote-cluster')),
    };
  }
  if (state === 'needs-rejoin' && roles.includes('stopped'))
    return {
      id: 'sites.needs-rejoin',
      impact: `${standby} could not take the place of ${primary}. Until you choose a site, nothing is discarded.`,
      remedy: [
        keep(primary, standby, 'rejoin-site'),
        keep(standby, standby, 'promote-cluster --stop-other-site'),
      ],
    };
  if (state === 'needs-rejoin')
    return {
      id: 'sites.needs-rejoin',
      impact: `${standby} could not take the place of ${primary}.`,
      remedy: [step(`On a database machine of ${standby}`, at(standby, 'rejoin-site'))],
    };
  const loss = lossSeconds === null ? 'its latest commits' : `up to ${lossSeconds} s of commits`;
  const kept = lagBytes ? ` (${sizeText(lagBytes)} at the last count)` : '';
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
