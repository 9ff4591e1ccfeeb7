/** What becomes of the certificate of a single server that `init --adopt` takes over. Its clients may verify it. */
import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { clock } from '../../../base/clock.ts';
import { messageOf } from '../../../base/errors.ts';
import { sudo } from '../../../base/system-commands.ts';
import { parseBoolean } from '../../../config/schema/values.ts';
import type { Sql } from '../../../machines/postgres/sql.ts';
import { readLocalSecrets, writeLocalSecrets } from '../../../machines/secrets/files.ts';
import { withChanges } from '../../../machines/secrets/secrets.ts';
import {
  companyCertificate,
  expiryOf,
  secretsFor,
} from '../../../machines/tls/company-certificate.ts';
import type { Inventory } from '../../../postgres/probe/inventory.ts';
import type { Step } from '../../../procedures/step-list.ts';
import type { Host } from './install.ts';

const TENURE_ISSUER = /^CN=Tenure CA( \d+)?$/m;

export interface FormerCertificate {
  readonly problems: readonly string[];
  /** They precede the files of the machine. */
  readonly steps: readonly Step[];
}

/** Keeps the certificate as the cluster's, or says that it is replaced. @param replace `--replace-certificate` */
export async function planCertificate(
  { terminal, layout }: Pick<Host, 'terminal' | 'layout'>,
  { settings, dataDir }: Pick<Inventory, 'settings' | 'dataDir'>,
  replace = false,
): Promise<FormerCertificate> {
  if (parseBoolean(settings.ssl) !== true) return { problems: [], steps: [] };
  const file = resolve(dataDir, settings.ssl_cert_file ?? 'server.crt');
  const text = (path: string): Promise<string> => readFile(resolve(dataDir, path), 'utf8');
  const replaced = (): FormerCertificate => {
    terminal.warn(
      `Warning: a certificate of the cluster's CA replaces ${file}. Clients that verify the server need ${layout.caCert}.`,
    );
    return { problems: [], steps: [] };
  };
  // Debian makes this one for each machine or image, and it names no other.
  if (replace || file.endsWith('/ssl-cert-snakeoil.pem')) return replaced();
  try {
    const chain = await text(file);
    const { issuer, subject } = new X509Certificate(chain);
    // After `leave`, nothing renews the certificate of the former cluster.
    if (TENURE_ISSUER.test(issuer) && /^OU=(postgresql|database)$/m.test(subject))
      return replaced();
    const kept = await companyCertificate({
      chain,
      key: await text(settings.ssl_key_file ?? 'server.key'),
      authorities: settings.ssl_ca_file ? await text(settings.ssl_ca_file) : '',
    });
    const run = async (): Promise<void> => {
      const before = await readLocalSecrets(layout);
      await writeLocalSecrets(
        layout,
        withChanges(before, secretsFor(kept), clock.wall().getTime()),
      );
      terminal.say(
        `      Every machine presents a copy, which expires on ${expiryOf(kept)}. Renew it with: ${sudo('tenurectl certificate set')}`,
      );
    };
    return { problems: [], steps: [{ title: `Keep the certificate ${file}`, run }] };
  } catch (error) {
    const problem = `clients may verify the server's certificate ${file}, which cannot be kept: ${messageOf(error)}. To use a certificate of the cluster's CA instead, add --replace-certificate`;
    return { problems: [problem], steps: [] };
  }
}

/** ALTER SYSTEM would override server.pem, and give every standby the paths of this machine. */
export async function resetCertificateSettings(sql: Sql): Promise<void> {
  const altered = await sql(`SELECT DISTINCT name FROM pg_file_settings
    WHERE sourcefile LIKE '%/postgresql.auto.conf' AND name IN ('ssl', 'ssl_cert_file', 'ssl_key_file')`);
  for (const [name] of altered) await sql(`ALTER SYSTEM RESET ${name}`);
}
