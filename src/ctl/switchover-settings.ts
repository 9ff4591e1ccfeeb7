/** The settings of the primary that a switchover's candidates would not have. */
import type { Known } from '../core/model/known.ts';
import type { ClusterView, Member } from '../core/model/model.ts';
import type { MemberFacts } from '../health/facts.ts';
import { describeDifference, settingDifferences } from '../health/setting-differences.ts';
import type { Session } from '../procedures/session.ts';
import { askMember } from './doctor/gather.ts';

interface Asked {
  readonly member: Member;
  /** Its answer to the request before this one. Null: it runs Patroni. */
  readonly inventory: Known<unknown> | null;
}

/** @param members the leader and the candidates */
export async function aboutSettings(
  session: Session,
  view: ClusterView,
  members: readonly Asked[],
): Promise<string[]> {
  if (members.every(({ inventory }) => inventory === null)) return [];
  const answers = await Promise.all(members.map((one) => factsOf(session, one)));
  const known = answers.flatMap(({ diagnostics }) => (diagnostics.known ? diagnostics.value : []));
  const primary = known.find(({ name }) => name === view.leader?.name);
  const differences = known.flatMap((standby) =>
    primary === undefined || standby === primary
      ? []
      : settingDifferences(primary, standby).map((one) =>
          describeDifference(one, primary.name, standby.name),
        ),
  );
  return [...differences, ...answers.flatMap(aboutUncompared)];
}

/** A member that has just been silent is not asked again, because that would only delay the command. */
async function factsOf(session: Session, { member, inventory }: Asked): Promise<MemberFacts> {
  if (inventory?.known) return await askMember(session, member);
  const why = inventory?.why ?? 'it runs Patroni';
  return { name: member.name, diagnostics: { known: false, why } };
}

function aboutUncompared({ name, diagnostics }: MemberFacts): string[] {
  const settings = diagnostics.known ? diagnostics.value.settings : diagnostics;
  return settings.known ? [] : [`the settings of ${name} were not compared (${settings.why})`];
}
