/** How a running PostgreSQL compares with the files that are installed. No HA rule reads it. */

export interface Binaries {
  /** Such as `15.18`. */
  readonly running: string;
  /** The version that a restart would run. Null: the program is missing or does not run. */
  readonly installed: string | null;
  /** The names of the program and the libraries that were replaced or deleted since the postmaster loaded them. */
  readonly replaced: readonly string[];
}

export function isOutdated({ running, installed, replaced }: Binaries): boolean {
  return installed !== running || replaced.length > 0;
}

/** Whether the installed program can start on the running server's data. */
export function canRestart({ running, installed }: Binaries): boolean {
  return installed?.split('.')[0] === running.split('.')[0];
}

/** For binaries that are outdated. */
export function outdatedText({ running, installed, replaced }: Binaries): string {
  if (installed === null) return `PostgreSQL ${running} runs, and its installed program does not`;
  return installed === running
    ? `replaced since PostgreSQL started: ${replaced.join(', ')}`
    : `PostgreSQL ${running} runs, ${installed} is installed`;
}

/** Undefined unless the value has this format. */
export function binariesOf(value: unknown): Binaries | undefined {
  const { running, installed, replaced } = (value ?? {}) as Record<string, unknown>;
  if (typeof running !== 'string' || !Array.isArray(replaced)) return undefined;
  return {
    running,
    installed: typeof installed === 'string' ? installed : null,
    replaced: replaced.filter((name) => typeof name === 'string'),
  };
}
