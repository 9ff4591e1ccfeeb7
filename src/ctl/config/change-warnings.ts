/** Warnings of `edit-config` that name the option which the operator probably meant. Pure. */
import { valueAt } from '../../base/objects.ts';
import { ruleText } from '../../health/hba-verdict.ts';
import { type ShadowedRule, shadowedRules } from '../../health/shadowed-rules.ts';
import type { ConfigChange } from '../../protocol/config-check.ts';
import type { HbaRule } from '../../protocol/diagnostics.ts';

export type ParseRules = (lines: readonly string[]) => readonly HbaRule[];

/** For new and moved rules. A new rule that is put before an old one is meant to override it. */
export function shadowWarnings({ before, after }: ConfigChange, parse: ParseRules): string[] {
  const keys = Object.keys(after.postgresql ?? {}).filter((key) => key.startsWith('pg_hba'));
  return keys.flatMap((key) => {
    const rulesIn = (tree: ConfigChange['after']): readonly HbaRule[] => {
      const lines = valueAt(tree, ['postgresql', key]);
      return Array.isArray(lines) ? parse(lines.filter((line) => typeof line === 'string')) : [];
    };
    const warning = ({ rule, earlier, onlyTls }: ShadowedRule): string =>
      `the ${key} rule "${ruleText(rule)}" is shadowed${onlyTls ? ' for all TLS clients' : ''} by the earlier rule "${ruleText(earlier)}", because the first match decides; --add puts a rule first`;
    const old = new Set(rulesIn(before).map(ruleText));
    const known = new Set(shadowedRules(rulesIn(before)).map(warning));
    return shadowedRules(rulesIn(after))
      .filter(({ rule, earlier }) => !old.has(ruleText(rule)) || old.has(ruleText(earlier)))
      .map(warning)
      .filter((line) => !known.has(line));
  });
}

/** `-s` stores a parameter's name as an unknown key, at the top or directly under `postgresql`. */
export function withParameterHint(warning: string): string {
  if (warning.startsWith('tags is unknown and'))
    return `${warning}; tags belong in each member's own file`;
  return /^(\w+ is unknown and|postgresql\.\w+) has no effect/.test(warning)
    ? `${warning}; a PostgreSQL parameter takes -p NAME=VALUE`
    : warning;
}
