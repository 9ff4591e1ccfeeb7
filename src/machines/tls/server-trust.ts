/**
 * How Tenure's own connections verify PostgreSQL and PgBouncer while they have a company's certificate. The members
 * connect by address, which such a certificate rarely names, so they check its issuer alone.
 */
import { readFile } from 'node:fs/promises';
import { exists, removeIfThere, writeIfChanged } from '../../base/files.ts';
import { valueAt } from '../../base/objects.ts';
import { clientsCa, type Layout } from '../layout.ts';
import { poolerTls } from '../pgbouncer/config.ts';
import { editInTurn } from '../pgbouncer/ini.ts';
import { readLocalSecrets } from '../secrets/files.ts';
import { secretValue } from '../secrets/secrets.ts';
import { editYaml, readDocument, textAt } from '../settings.ts';
import { ROOTS_SECRET } from './company-certificate.ts';

/**
 * Writes tls/server-ca.crt and names it in main.yml and pgbouncer.ini, or undoes that. Settings that name a file of the
 * operator's stay. The file exists whenever a setting names it, also after a crash.
 * @returns whether the daemon and PgBouncer must reload
 */
export async function followServerTrust(layout: Layout): Promise<boolean> {
  const roots = secretValue(await readLocalSecrets(layout), ROOTS_SECRET);
  if (roots === null && !(await exists(layout.serverCa))) return false;
  const isCompany = roots !== null;
  const own = await readFile(clientsCa(layout), 'utf8');
  const changes = [
    isCompany && (await writeIfChanged(layout.serverCa, own + roots, 0o644)),
    await editDaemonFile(layout, isCompany),
    await editPgBouncerFile(layout, isCompany),
    !isCompany && (await removeIfThere(layout.serverCa)),
  ];
  return changes.includes(true);
}

async function editDaemonFile(layout: Layout, isCompany: boolean): Promise<boolean> {
  const config: unknown = (await readDocument(layout.tenure))?.toJS();
  const replaced = isCompany ? [layout.caCert, layout.sitesCert] : [layout.serverCa];
  const [formerMode, mode] = isCompany
    ? ['verify-full', 'verify-ca']
    : ['verify-ca', 'verify-full'];
  const edits: Record<string, unknown> = {};
  for (const role of ['superuser', 'replication', 'rewind']) {
    const login = `postgresql.authentication.${role}`;
    if (!replaced.includes(textAt(config, `${login}.sslrootcert`) ?? '')) continue;
    edits[`${login}.sslrootcert`] = isCompany ? layout.serverCa : clientsCa(layout);
    if (textAt(config, `${login}.sslmode`) === formerMode) edits[`${login}.sslmode`] = mode;
  }
  const poolers = valueAt(config, ['tenure', 'poolers']);
  if (Array.isArray(poolers))
    edits['tenure.poolers'] = poolers.map((url) =>
      String(url).replace(poolerTls(layout, !isCompany), () => poolerTls(layout, isCompany)),
    );
  return await editYaml(layout.tenure, edits);
}

function editPgBouncerFile(
  { pgbouncer, caCert, serverCa }: Layout,
  isCompany: boolean,
): Promise<boolean> {
  const [former, wanted] = isCompany ? [caCert, serverCa] : [serverCa, caCert];
  return editInTurn(pgbouncer, (text) =>
    text.replace(/^([ \t]*server_tls_ca_file[ \t]*=[ \t]*)(\S+)/gm, (line, setting, file) =>
      file === former ? `${setting}${wanted}` : line,
    ),
  );
}
