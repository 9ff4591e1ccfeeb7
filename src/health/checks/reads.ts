/** Settings with which a standby refuses the reads that it gets. */
import { parseTags } from '../../core/model/tags.ts';
import type { Diagnostics } from '../../protocol/diagnostics.ts';
import {
  type Facts,
  type Finding,
  leaderOf,
  need,
  type Results,
  type Step,
  statusOf,
  step,
} from '../facts.ts';
import { psql, roleDefault, setParameter } from '../remedies.ts';

const PARAMETER = 'default_transaction_isolation';
const INSTEAD = 'repeatable read';
const ASK = 'Let the writing transactions ask for SERIALIZABLE themselves';

export function* checkReads(facts: Facts, members: readonly Diagnostics[]): Results {
  const reported = new Set<string>();
  for (const { name, failedReads } of members) {
    if (parseTags(statusOf(facts, name)?.tags ?? {}).noloadbalance) continue;
    const failed = yield* need(name, failedReads);
    if (!failed) continue;
    const finding = (subject: string, remedy: Step): Finding => ({
      id: 'settings.reads-fail',
      severity: 'warning',
      member: null,
      subject,
      problem: `${PARAMETER} is serializable for ${subject}, and such a read on ${name} failed: ${failed.error}.`,
      impact:
        'Every read of those sessions fails on a standby, unless it asks for another isolation level.',
      remedy: [remedy],
    });
    const findings = failed.defaults.map(({ role, database }) => {
      const { subject, target } = roleDefault(role, database);
      const change = `ALTER ${target} SET ${PARAMETER} = '${INSTEAD}'`;
      return finding(
        subject,
        step(`${ASK}, and run`, psql(facts, leaderOf(facts) ?? name, [change])),
      );
    });
    if (failed.server === 'file')
      findings.push(
        finding(
          'the server',
          step(`${ASK}, and run`, setParameter(facts, PARAMETER, INSTEAD).command),
        ),
      );
    if (failed.server === 'alter-system') {
      const reset = psql(facts, name, [
        `ALTER SYSTEM RESET ${PARAMETER}`,
        'SELECT pg_reload_conf()',
      ]);
      findings.push(finding(`the server ${name}`, step(`${ASK}, and run`, reset)));
    }
    // Every standby has the same catalogs.
    for (const one of findings) if (!reported.has(one.subject ?? '')) yield one;
    for (const { subject = '' } of findings) reported.add(subject);
  }
}
