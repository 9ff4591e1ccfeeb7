/** The source of a clone that contacts no server: only replica methods with `no_leader` are run. */
export interface Backup {
  /** Shown where the name of a source member would be. */
  readonly name: 'a backup';
  /** The system identifier that the restored data must have; null if the cluster has none yet. */
  readonly systemIdentifier: string | null;
}

export function backupOf(systemIdentifier: string | null): Backup {
  return { name: 'a backup', systemIdentifier };
}
