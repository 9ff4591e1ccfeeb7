/** Whether every member runs a release of Tenure that works with this one, and has the extensions, libraries, locales, programs and files that `join` demands. */

import { sudo } from '../../base/system-commands.ts';
import { UPDATE_PATHS } from '../../core/model/release.ts';
import type { Missing } from '../../protocol/inventory.ts';
import {
  diagnosed,
  diagnosticsOf,
  type Facts,
  leaderOf,
  mayBePrimary,
  need,
  type Results,
  type Step,
  step,
} from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';

export const SOFTWARE_FINDINGS: FindingKinds = {
  'software.missing': { endangersFailover: true },
  'software.refused-release': { endangersFailover: true },
};

/** Other advice is a guess, or needs a choice. */
const INSTALL = /^(?:apt|dnf) install [a-z\d_.+-]+(?=$|, or )/;

export function* checkSoftware(facts: Facts): Results {
  for (const { name, refusedRelease } of facts.status.known ? facts.status.value.members : [])
    if (refusedRelease !== undefined)
      yield {
        id: 'software.refused-release',
        severity: 'error',
        member: name,
        problem: `${name} ${refusedRelease}.`,
        impact: `${name} can be elected, but lacks this release's protections. Takeovers and maintenance procedures are refused while it runs.`,
        remedy: [step(`To bring the releases together, ${UPDATE_PATHS}`)],
      };
  const leader = leaderOf(facts);
  const ofLeader = diagnosticsOf(facts, leader ?? '')?.software;
  for (const { name, software } of yield* diagnosed(facts)) {
    const found = yield* need(name, software);
    if (!found) continue;
    const [unknown, ...others] = found.unknown;
    const more = others.length > 0 ? ` and ${others.length} more` : '';
    if (unknown !== undefined) yield { member: name, reason: `${unknown}${more}` };
    for (const missing of found.missing) {
      // A failover makes nothing worse if the primary lacks it too.
      const isShared =
        ofLeader?.known && ofLeader.value.missing.some(({ what }) => what === missing.what);
      yield {
        id: 'software.missing',
        severity: mayBePrimary(facts, name) && name !== leader && !isShared ? 'error' : 'warning',
        member: name,
        subject: missing.what,
        problem: `On ${name}, ${missing.problem}.`,
        impact:
          name === leader
            ? 'Whatever needs it fails.'
            : `Whatever needs it fails on ${name}, and for all clients once ${name} is the primary.`,
        remedy: [remedyFor(name, missing)],
      };
    }
  }
}

function remedyFor(member: string, { advice }: Missing): Step {
  if (advice === null) return step(`Provide it on ${member}, or change the setting`);
  const command = INSTALL.exec(advice)?.[0];
  return command ? step(`Install it on ${member}`, sudo(command)) : step(`On ${member}: ${advice}`);
}
