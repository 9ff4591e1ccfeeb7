/** Runs every check over the facts. Pure. */
import { checkApi } from './checks/api.ts';
import { checkArchive } from './checks/archive.ts';
import { checkCertificates } from './checks/certificates.ts';
import { checkCollations } from './checks/collations.ts';
import { checkEtcd } from './checks/etcd.ts';
import { checkFailover } from './checks/failover.ts';
import { checkHba } from './checks/hba.ts';
import { checkRewind } from './checks/rewind.ts';
import { checkSettings } from './checks/settings.ts';
import { checkSlots } from './checks/slots.ts';
import { checkTiming } from './checks/timing.ts';
import type { Facts, Finding, Results, Unchecked } from './facts.ts';

const CHECKS: Readonly<Record<string, (facts: Facts) => Results>> = {
  failover: checkFailover,
  etcd: checkEtcd,
  hba: checkHba,
  rewind: checkRewind,
  settings: checkSettings,
  collation: checkCollations,
  slots: checkSlots,
  archive: checkArchive,
  timing: checkTiming,
  api: checkApi,
  certificates: checkCertificates,
};

export interface Report {
  readonly cluster: string;
  readonly errors: number;
  readonly warnings: number;
  /** Errors first. */
  readonly findings: readonly Finding[];
  readonly unchecked: readonly (Unchecked & { readonly checks: readonly string[] })[];
  /** The checks that ran in full and found nothing. */
  readonly passed: readonly string[];
}

export function examine(facts: Facts): Report {
  // Keyed by content: several members may report the same fault of the cluster.
  const findings = new Map<string, Finding>();
  const unchecked = new Map<string, Report['unchecked'][number]>();
  const passed: string[] = [];
  for (const [name, check] of Object.entries(CHECKS)) {
    const results = [...check(facts)];
    if (results.length === 0) passed.push(name);
    for (const result of results) {
      const key = JSON.stringify(result);
      if ('id' in result) findings.set(key, result);
      else
        unchecked.set(key, {
          ...result,
          checks: [...new Set(unchecked.get(key)?.checks).add(name)],
        });
    }
  }
  const errors = [...findings.values()].filter(({ severity }) => severity === 'error');
  const warnings = [...findings.values()].filter(({ severity }) => severity === 'warning');
  return {
    cluster: facts.scope,
    errors: errors.length,
    warnings: warnings.length,
    findings: [...errors, ...warnings],
    unchecked: [...unchecked.values()],
    passed,
  };
}
