/** The migrations of main.yml, pgbouncer.ini and etcd.yml. */
import { existsSync } from 'node:fs';
import { ANY_SOURCE_ADDRESS } from '../etcd/config.ts';
import { PGBOUNCER_ROLE } from '../pgbouncer/config.ts';
import { editInTurn, inTurn, readAssignments, replaceAssignments } from '../pgbouncer/ini.ts';
import { readLocalSecrets } from '../secrets/files.ts';
import { editYaml, type Machine, readDocument } from '../settings.ts';

interface Migration {
  readonly number: number;
  /** Completes "so that …" in the log. */
  readonly result: string;
  /** @returns whether it has changed its file. Otherwise it is not recorded, and is tried in each round. */
  readonly apply: (machine: Machine) => Promise<boolean>;
  /** It closes a way in, and so runs again if the former file returns. */
  readonly repeats?: true;
}

export const SETTINGS_MIGRATIONS: readonly Migration[] = [
  { number: 8, result: 'PostgreSQL presents server.pem', apply: certifyPostgres },
  { number: 9, result: 'PgBouncer presents server.pem', apply: certifyPgBouncer },
  {
    number: 10,
    result: "clients of PgBouncer's probe keep their role",
    apply: renameProbe,
    repeats: true,
  },
  {
    number: 11,
    result: 'etcd accepts peers from any source address once it starts',
    apply: admitPeers,
  },
  { number: 12, result: 'the daemon reads the secrets', apply: nameSecrets },
];

/** 0.2.0 configured machine.crt. A certificate of the operator's own stays. */
async function certifyPostgres({
  layout: { tenure, cert, serverCert },
}: Machine): Promise<boolean> {
  const present = (await readDocument(tenure))?.getIn([
    'postgresql',
    'parameters',
    'ssl_cert_file',
  ]);
  if (present !== cert || !existsSync(serverCert)) return false;
  return await editYaml(tenure, {
    'postgresql.parameters.ssl_cert_file': serverCert,
    'postgresql.parameters.ssl_key_file': serverCert,
  });
}

function certifyPgBouncer({ layout: { pgbouncer, cert, serverCert } }: Machine): Promise<boolean> {
  return inTurn(async () => {
    const settings = await readAssignments(pgbouncer);
    const certificate = settings.get('client_tls_cert_file');
    const key = settings.get('client_tls_key_file');
    if (certificate?.value !== cert || key === undefined || !existsSync(serverCert)) return false;
    await replaceAssignments([
      { ...certificate, by: `client_tls_cert_file = ${serverCert}` },
      { ...key, by: `client_tls_key_file = ${serverCert}` },
    ]);
    return true;
  });
}

/** 0.2.0 made every client of the probe PgBouncer's role. A reload cannot take `user` from an entry, so the name changes. */
function renameProbe({ layout }: Machine): Promise<boolean> {
  const entry = new RegExp(`^tenure_probe( *=.*) user=${PGBOUNCER_ROLE}\\b`, 'm');
  return editInTurn(layout.pgbouncer, (text) => text.replace(entry, 'tenure_probe_route$1'));
}

async function admitPeers({ layout, cluster }: Machine): Promise<boolean> {
  if (!cluster.own_etcd || (await readDocument(layout.etcd))?.has('PeerTLSInfo')) return false;
  const { top, peer } = ANY_SOURCE_ADDRESS;
  return await editYaml(layout.etcd, { ...top, [`peer-transport-security.${peer}`]: true });
}

/** It waits for the first secret, because an operator of 0.2.0 may have a directory of that name which postgres cannot read. */
async function nameSecrets({ layout }: Machine): Promise<boolean> {
  const isNamed = (await readDocument(layout.tenure))?.hasIn(['tenure', 'secrets_dir']) ?? true;
  if (isNamed || (await readLocalSecrets(layout)).length === 0) return false;
  return await editYaml(layout.tenure, { 'tenure.secrets_dir': layout.secrets });
}
