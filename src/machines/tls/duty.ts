/** Keeps the certificate of PostgreSQL and PgBouncer valid for every database machine and for `tenure.dns_names`. */
import { accessListOf } from '../../config/access.ts';
import type { Duty, DutyContext } from '../duty.ts';
import { OnChange } from '../system/on-change.ts';
import {
  ensureServerCertificate,
  presentCompanyCertificate,
  serverNames,
} from './server-certificate.ts';
import { followServerTrust } from './server-trust.ts';

export const CERTIFICATE_DUTY = "update PostgreSQL's certificate";

export function serverCertificateDuty(context: DutyContext): Duty {
  const onChange = new OnChange();
  return {
    name: CERTIFICATE_DUTY,
    follow: async ({ registry, view }) => {
      const { machine } = context.cluster();
      const { layout } = machine;
      if (machine.witness) return;
      const machines = registry.machines.flatMap((one) =>
        one.witness ? [] : [one.name, one.address],
      );
      const listed = accessListOf(view, 'dns_names');
      const files = [layout.cert, layout.caCert, layout.sitesCert, layout.secretsRecord];
      await onChange.run({ machines, listed }, files, async () => {
        if (await followServerTrust(layout)) context.requestReload();
        const names = listed === undefined ? await serverNames(machine) : (listed ?? []);
        if (await ensureServerCertificate(machine, [...machines, ...names])) {
          context.requestReload();
          context.log(
            presentCompanyCertificate(layout)
              ? `wrote the certificate of tenurectl certificate set to ${layout.serverCert}`
              : `issued ${layout.serverCert} for ${(await serverNames(machine)).join(', ')}`,
          );
        }
      });
    },
  };
}
