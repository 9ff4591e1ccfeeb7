/** Whether the services that `init` and `join` set up run the installed files. */
import { SERVICE_TITLES, UPDATE_SERVICES } from '../../protocol/machine-services.ts';
import { type Facts, need, type Results, step } from '../facts.ts';
import { tenurectl } from '../remedies.ts';

export function* checkServices(facts: Facts): Results {
  const machines = facts.services && (yield* need(null, facts.services));
  const restart = step(
    'Restart them, one machine at a time',
    tenurectl(facts, 'restart', [], ['--rolling', '--pending']),
  );
  for (const { name, services, error, older } of machines ?? []) {
    const pending = services.flatMap(({ service, outdated }) =>
      outdated === null ? [] : `${SERVICE_TITLES[service]} (${outdated})`,
    );
    if (older) pending.push('all services (tenure-machine is of an older release)');
    else if (error !== undefined) yield { member: name, reason: error };
    const update = step(`Install this release on ${name}, and run there`, UPDATE_SERVICES);
    if (pending.length > 0)
      yield {
        id: 'services.outdated',
        severity: 'warning',
        member: name,
        problem: `A restart is pending for ${pending.join(', ')}.`,
        impact: 'Updates, including security fixes, are not in effect in these processes.',
        remedy: older ? [update, restart] : [restart],
      };
  }
}
