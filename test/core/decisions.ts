/** Runs decision tables. Each row has an observation and the expected rule and steps. */

import { expect, it } from 'vitest';
import { decide } from '../../src/core/decide.ts';
import { documentedLevels } from '../../src/core/documentation.ts';
import { levelOf } from '../../src/core/log-level.ts';
import type { Observation, Step } from '../../src/core/model/model.ts';
import { RULES } from '../../src/core/model/rules.ts';

type Subset<T> = { readonly [K in keyof T]?: Subset<T[K]> };
/** A step's name, or the step with those of its arguments that matter. */
export type ExpectedStep = string | (Subset<Step> & Pick<Step, 'do'>);

export interface Case {
  readonly given: string;
  readonly observation: Observation;
  readonly rule: string;
  /** All steps, in order. */
  readonly steps: readonly ExpectedStep[];
  readonly because: string;
}

export function stops(mode: 'fast' | 'immediate', becomeStandby = true): ExpectedStep {
  return { do: 'startJob', job: { kind: 'stop', mode, becomeStandby } };
}

export function startsStandbyOf(name: string | null): ExpectedStep {
  const upstream = name === null ? null : { name };
  return { do: 'startJob', job: { kind: 'start', as: 'standby', upstream } };
}

export const startsPrimary: ExpectedStep = {
  do: 'startJob',
  job: { kind: 'start', as: 'primary' },
};

export function promotesTo(timeline: number): ExpectedStep {
  return { do: 'startJob', job: { kind: 'promote', claim: timeline } };
}

export function switchesOverTo(
  candidates: readonly string[],
  named: string | null = null,
): ExpectedStep {
  return { do: 'startJob', job: { kind: 'handover', candidates, named } };
}

export function itDecides(cases: readonly Case[]): void {
  // Vitest shortens `$field` in a title, and the mutants select their tests by title.
  const titled = cases.map(
    (one) => [`${one.given}: ${one.rule}, because ${one.because}`, one] as const,
  );
  it.each(titled)('%s', (_, { observation, rule, steps }) => {
    const decision = decide(observation);
    expect(decision.rule, decision.why).toBe(rule);
    expect(decision.steps, decision.why).toMatchObject(
      steps.map((step) => (typeof step === 'string' ? { do: step } : step)),
    );
    expect(documentedLevels(RULES[decision.rule]), 'the levels in rules.md').toContain(
      levelOf(decision),
    );
  });
}
