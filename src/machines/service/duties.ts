/** What tenure-machine keeps in line with the cluster, besides etcd's membership and the certificate. */

import { serverCertificateDuty } from '../access/certificate-duty.ts';
import { haproxyClientsDuty, pgbouncerClientsDuty } from '../access/client-duties.ts';
import { sourceAddressesDuty } from '../access/source-addresses.ts';
import { pgbouncerDuty } from '../pgbouncer/duty.ts';
import { pgbouncerReconnectDuty } from '../pgbouncer/reconnect-duty.ts';
import { formerWorkersDuty } from '../restarts/former-workers.ts';
import { secretsDuty } from '../secrets/duty.ts';
import type { Duty, DutyContext } from './duty.ts';
import { haproxyRulesDuty } from './haproxy-rules-duty.ts';

/** In the order in which they run. */
export const DUTIES: readonly ((context: DutyContext) => Duty)[] = [
  secretsDuty,
  formerWorkersDuty,
  serverCertificateDuty,
  sourceAddressesDuty,
  haproxyClientsDuty,
  haproxyRulesDuty,
  pgbouncerClientsDuty,
  pgbouncerDuty,
  pgbouncerReconnectDuty,
];
