/** What tenure-machine keeps in line with the cluster, besides etcd (etcd/duties.ts) and its own certificate. */

import { adoptionDuty } from '../adoption/duty.ts';
import type { Duty, DutyContext } from '../duty.ts';
import { haproxyClientsDuty } from '../haproxy/clients.ts';
import { formerWorkersDuty } from '../haproxy/former-workers.ts';
import { haproxyScriptDuty } from '../haproxy/script-duty.ts';
import { migrationsDuty } from '../migrations/runner.ts';
import { pgbouncerClientsDuty } from '../pgbouncer/clients.ts';
import { pgbouncerDuty } from '../pgbouncer/duty.ts';
import { pgbouncerReconnectDuty } from '../pgbouncer/reconnect-duty.ts';
import { secretsDuty } from '../secrets/duty.ts';
import { serverCertificateDuty } from '../tls/duty.ts';
import { sourceAddressesDuty } from './source-addresses.ts';

/** In the order in which they run. */
export const DUTIES: readonly ((context: DutyContext) => Duty)[] = [
  adoptionDuty,
  secretsDuty,
  formerWorkersDuty,
  serverCertificateDuty,
  sourceAddressesDuty,
  haproxyClientsDuty,
  haproxyScriptDuty,
  // The migrated files name server.pem, haproxy.lua and the secrets, which the duties above write.
  migrationsDuty,
  pgbouncerClientsDuty,
  pgbouncerDuty,
  pgbouncerReconnectDuty,
];
