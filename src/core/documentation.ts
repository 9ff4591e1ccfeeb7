/** Renders docs/reference/rules.md. The daemon does not import it. */
import { type LogLevel, RULES_BY_SUBJECT, type RuleDeclaration } from './model/rules.ts';

const INTRODUCTION = `# Rules

<!-- Generated from src/core/model/rules.ts by scripts/build/generate-docs.ts. -->

In each HA cycle the first rule that applies decides what the daemon does. When the rule or its
reason changes, the daemon logs the reason, followed by the rule id in brackets:

    no action. I am (node1), the leader with the lock [lead.steady]

Match on rule ids in alerts and scripts: the wording of a reason can change. Where several levels
are listed, the outcome determines the level. A rule marked † also logs a \`still waiting\` WARNING
when the wait lasts.
`;

export function documentedLevels({ level, outcomes }: RuleDeclaration): readonly LogLevel[] {
  return outcomes ?? [level];
}

function row([id, rule]: readonly [string, RuleDeclaration]): string {
  const levels = documentedLevels(rule).join(', ').toUpperCase() || 'exit message';
  return `| \`${id}\` | ${levels}${rule.waits ? ' †' : ''} | ${rule.text} |\n`;
}

export function rulesMarkdown(): string {
  const sections = Object.entries(RULES_BY_SUBJECT).map(
    ([subject, entries]) =>
      `## ${subject}\n\n| Rule | Level | Meaning |\n|---|---|---|\n${Object.entries(entries).map(row).join('')}`,
  );
  return [INTRODUCTION, ...sections].join('\n');
}
