/** A rotation of the credentials that is not complete. */
import { type Facts, need, type Results, step } from '../facts.ts';

export function* checkRotation(facts: Facts): Results {
  const rotation = facts.rotation && (yield* need(null, facts.rotation));
  if (!rotation) return;
  const impact =
    'A removed machine, or a leaked key, can still use etcd and so control the cluster.';
  if (rotation.unfinished !== null)
    yield {
      id: 'certificates.rotation-unfinished',
      severity: 'warning',
      member: null,
      problem: 'A rotation of the credentials is running, or was interrupted.',
      impact,
      remedy: [step('Continue it on any database machine', rotation.unfinished)],
    };
  else if (rotation.open)
    yield {
      id: 'certificates.two-authorities',
      severity: 'warning',
      member: null,
      problem: 'The previous CA is still valid beside the new one.',
      impact,
      remedy: [
        step('Give the present ca.crt to all applications; then run', 'tenurectl rotate --finish'),
      ],
    };
  for (const { name, remedy } of rotation.lockedOut)
    yield {
      id: 'certificates.locked-out',
      severity: 'error',
      member: name,
      problem: `The CA was replaced without ${name}.`,
      impact: 'The machine can use neither etcd nor replication.',
      remedy: [step(`To bring it back, ${remedy}.`)],
    };
}
