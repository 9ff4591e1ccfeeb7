/** What the daemon loads when backups are configured. */
export { LocalWork } from './local-work.ts';
export { sectionOf } from './pgbackrest.ts';
export { RecoveryWatch } from './recovery-watch.ts';
export { BackupService } from './service.ts';
export { StateKey } from './state-key.ts';
