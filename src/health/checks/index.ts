/** The list of the checks. */

import type { Facts, Results } from '../facts.ts';
import type { FindingKind, FindingKinds } from '../finding-kind.ts';
import { API_FINDINGS, checkApi } from './api.ts';
import { ARCHIVE_FINDINGS, checkArchive } from './archive.ts';
import { BACKUP_FINDINGS, backupOf, checkBackup, lacksBackups } from './backup.ts';
import { wantsBackups } from './backup-members.ts';
import { CERTIFICATES_FINDINGS, checkCertificates } from './certificates.ts';
import { COLLATION_FINDINGS, checkCollations } from './collations.ts';
import { CONNECTIONS_FINDINGS, checkConnections } from './connections.ts';
import { checkData, DATA_FINDINGS } from './damage.ts';
import { checkDisks, DISK_FINDINGS } from './disks.ts';
import { checkEtcd, ETCD_FINDINGS } from './etcd.ts';
import { checkFailover, FAILOVER_FINDINGS } from './failover.ts';
import { checkFiles, FILES_FINDINGS } from './files.ts';
import { checkHba, HBA_FINDINGS } from './hba.ts';
import { checkNotifications, hasNotifications, NOTIFICATIONS_FINDINGS } from './notifications.ts';
import { checkPoolers, hasPoolers, POOLERS_FINDINGS } from './poolers.ts';
import { checkRewind, REWIND_FINDINGS } from './rewind.ts';
import { checkServices, SERVICES_FINDINGS } from './services.ts';
import { checkSettings, SETTINGS_FINDINGS } from './settings.ts';
import { checkSites, hasSiteFacts, SITES_FINDINGS } from './sites.ts';
import { checkSlots, SLOTS_FINDINGS } from './slots.ts';
import { checkSoftware, SOFTWARE_FINDINGS } from './software.ts';
import { checkTiming, TIMING_FINDINGS } from './timing.ts';
import { checkTransactions, TRANSACTIONS_FINDINGS } from './transactions.ts';
import { checkWraparound, WRAPAROUND_FINDINGS } from './wraparound.ts';

interface Check {
  readonly run: (facts: Facts) => Results;
  readonly finds: FindingKinds;
  readonly applies?: (facts: Facts) => boolean;
}

export const CHECKS: Readonly<Record<string, Check>> = {
  failover: { run: checkFailover, finds: FAILOVER_FINDINGS },
  etcd: { run: checkEtcd, finds: ETCD_FINDINGS },
  hba: { run: checkHba, finds: HBA_FINDINGS },
  rewind: { run: checkRewind, finds: REWIND_FINDINGS },
  settings: { run: checkSettings, finds: SETTINGS_FINDINGS },
  collation: { run: checkCollations, finds: COLLATION_FINDINGS },
  slots: { run: checkSlots, finds: SLOTS_FINDINGS },
  archive: { run: checkArchive, finds: ARCHIVE_FINDINGS },
  timing: { run: checkTiming, finds: TIMING_FINDINGS },
  api: { run: checkApi, finds: API_FINDINGS },
  certificates: { run: checkCertificates, finds: CERTIFICATES_FINDINGS },
  software: { run: checkSoftware, finds: SOFTWARE_FINDINGS },
  data: { run: checkData, finds: DATA_FINDINGS },
  disk: { run: checkDisks, finds: DISK_FINDINGS },
  files: { run: checkFiles, finds: FILES_FINDINGS },
  wraparound: { run: checkWraparound, finds: WRAPAROUND_FINDINGS },
  transactions: { run: checkTransactions, finds: TRANSACTIONS_FINDINGS },
  connections: { run: checkConnections, finds: CONNECTIONS_FINDINGS },
  backup: {
    run: checkBackup,
    finds: BACKUP_FINDINGS,
    applies: (facts) => Boolean(backupOf(facts)) || wantsBackups(facts) || lacksBackups(facts),
  },
  notifications: {
    run: checkNotifications,
    finds: NOTIFICATIONS_FINDINGS,
    applies: hasNotifications,
  },
  poolers: { run: checkPoolers, finds: POOLERS_FINDINGS, applies: hasPoolers },
  sites: { run: checkSites, finds: SITES_FINDINGS, applies: hasSiteFacts },
  services: {
    run: checkServices,
    finds: SERVICES_FINDINGS,
    applies: (facts) => facts.services !== undefined,
  },
};

const KINDS = new Map(Object.values(CHECKS).flatMap(({ finds }) => Object.entries(finds)));

export const FINDING_IDS: readonly string[] = [...KINDS.keys()].sort();

/** A daemon of a later release may report an id that is not declared here. */
export const kindOf = (id: string): FindingKind => KINDS.get(id) ?? {};
