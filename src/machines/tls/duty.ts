/** Keeps the certificate of PostgreSQL and PgBouncer valid for every database machine and for `tenure.dns_names`. */
import { accessListOf } from '../../config/access.ts';
import type { Duty, DutyContext } from '../duty.ts';
import type { Layout } from '../layout.ts';
import { readAssignments, replaceAssignments } from '../pgbouncer/ini.ts';
import { editYaml, readDocument } from '../settings.ts';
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
        if (await migratePostgres(layout)) context.requestReload();
        if (await migratePgBouncer(layout)) context.requestReload();
      });
    },
  };
}

/** An earlier release configured machine.crt. A certificate of the operator's own stays. */
async function migratePostgres({ tenure, cert, serverCert }: Layout): Promise<boolean> {
  const config = await readDocument(tenure);
  if (config?.getIn(['postgresql', 'parameters', 'ssl_cert_file']) !== cert) return false;
  return await editYaml(tenure, {
    'postgresql.parameters.ssl_cert_file': serverCert,
    'postgresql.parameters.ssl_key_file': serverCert,
  });
}

async function migratePgBouncer({ pgbouncer, cert, serverCert }: Layout): Promise<boolean> {
  const settings = await readAssignments(pgbouncer);
  const certificate = settings.get('client_tls_cert_file');
  const key = settings.get('client_tls_key_file');
  if (certificate?.value !== cert || key === undefined) return false;
  await replaceAssignments([
    { ...certificate, by: `client_tls_cert_file = ${serverCert}` },
    { ...key, by: `client_tls_key_file = ${serverCert}` },
  ]);
  return true;
}
