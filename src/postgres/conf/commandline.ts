/**
 * Settings that must be equal on all members. They are passed on the postmaster's command line, so that neither
 * ALTER SYSTEM nor a local file can change them.
 */
import type { RequiredSettings } from '../wal/controlfile.ts';

type Rule =
  | {
      readonly name: string;
      readonly kind: 'integer';
      readonly fallback: string;
      readonly minimum: number;
    }
  | {
      readonly name: string;
      readonly kind: 'boolean';
      readonly fallback: string;
      readonly onlyOn: boolean;
    }
  | {
      readonly name: string;
      readonly kind: 'word';
      readonly fallback: string;
      readonly words: readonly string[];
    };

/** In the order of the command line. */
const RULES: readonly Rule[] = [
  {
    name: 'wal_level',
    kind: 'word',
    fallback: 'replica',
    words: ['hot_standby', 'replica', 'logical'],
  },
  { name: 'hot_standby', kind: 'boolean', fallback: 'on', onlyOn: true },
  { name: 'max_connections', kind: 'integer', fallback: '100', minimum: 25 },
  { name: 'max_wal_senders', kind: 'integer', fallback: '10', minimum: 3 },
  { name: 'max_prepared_transactions', kind: 'integer', fallback: '0', minimum: 0 },
  { name: 'max_locks_per_transaction', kind: 'integer', fallback: '64', minimum: 32 },
  { name: 'track_commit_timestamp', kind: 'boolean', fallback: 'off', onlyOn: false },
  { name: 'max_replication_slots', kind: 'integer', fallback: '10', minimum: 4 },
  { name: 'max_worker_processes', kind: 'integer', fallback: '8', minimum: 2 },
  { name: 'wal_log_hints', kind: 'boolean', fallback: 'on', onlyOn: false },
];

/** The defaults that differ from those in RULES. PostgreSQL 19 needs twice the value for the same number of locks. */
export function versionDefaults(majorVersion: number): Readonly<Record<string, string>> {
  return majorVersion >= 19 ? { max_locks_per_transaction: '128' } : {};
}

/** PostgreSQL's limit on the number of processes. It does not start with a higher value. */
const MAX_PROCESSES = 262_143;

/** `wal_keep_size` is set only in the file. The maximum is PostgreSQL's. */
const KEEP_SIZE = {
  name: 'wal_keep_size',
  fallback: '128MB',
  minimumMb: 16,
  maximumMb: 2 ** 31 - 1,
} as const;
const NO_KEEP_SIZE = `is not a size from ${KEEP_SIZE.minimumMb}MB to ${KEEP_SIZE.maximumMb}MB`;

export interface Identity {
  readonly listenAddresses: string;
  readonly port: number;
  readonly scope: string;
}

export interface Controlled {
  /** Name and value in the order of the command line. */
  readonly commandLine: readonly (readonly [string, string])[];
  /** The command-line settings and wal_keep_size, all of which are also written to the file. */
  readonly file: Readonly<Record<string, string>>;
  /** One warning for each rejected value. */
  readonly warnings: readonly string[];
}

/**
 * Returns valid command-line settings. An invalid value is replaced by its default with a warning, because bad
 * input must not prevent a start.
 * @param required for a standby, the minimum values from pg_control
 * @param closed turns hot_standby off. With it on, PostgreSQL 14 and later pause recovery indefinitely if the WAL
 * was written with higher limits, such as max_connections.
 */
export function controlledSettings(
  parameters: Readonly<Record<string, string>>,
  identity: Identity,
  required: RequiredSettings | null,
  closed = false,
): Controlled {
  const warnings: string[] = [];
  const commandLine: (readonly [string, string])[] = [
    ['listen_addresses', identity.listenAddresses],
    ['port', String(identity.port)],
    // Always the scope, as in Patroni, which would report a pending restart for another name.
    ['cluster_name', identity.scope],
  ];
  for (const rule of RULES) {
    const configured = parameters[rule.name];
    const fit = configured === undefined ? rule.fallback : validValue(rule, configured);
    if (fit === null) {
      warnings.push(
        `${rule.name} = ${JSON.stringify(configured)} ${expectation(rule)}; using ${rule.fallback}`,
      );
    }
    const least = required?.[rule.name];
    const value = closed && rule.name === 'hot_standby' ? 'off' : (fit ?? rule.fallback);
    commandLine.push([
      rule.name,
      least !== undefined && Number(value) < least ? String(least) : value,
    ]);
  }
  const keep = keepSize(parameters, warnings);
  return {
    commandLine,
    file: { ...Object.fromEntries(commandLine), [KEEP_SIZE.name]: keep },
    warnings,
  };
}

/** Whether {@link controlledSettings} alone determines this setting. */
export function isControlled(name: string): boolean {
  return (
    name === 'listen_addresses' ||
    name === 'port' ||
    name === 'cluster_name' ||
    name === 'wal_keep_segments' ||
    name === KEEP_SIZE.name ||
    RULES.some((rule) => rule.name === name)
  );
}

/** Why {@link controlledSettings} would reject the value, or null if it is valid or the setting is not controlled. */
export function controlledProblem(name: string, value: string): string | null {
  const found = JSON.stringify(value);
  const rule = RULES.find((one) => one.name === name);
  if (rule !== undefined)
    return validValue(rule, value) === null ? `${found} ${expectation(rule)}` : null;
  if (name === 'wal_keep_segments' && !/^\d+$/.test(value)) return `${found} is not an integer`;
  const rejected: string[] = [];
  keepSize({ [name]: value }, rejected);
  return rejected.length > 0 ? `${found} ${NO_KEEP_SIZE}` : null;
}

function validValue(rule: Rule, configured: string): string | null {
  const text = configured.trim();
  switch (rule.kind) {
    case 'integer':
      return /^\d{1,9}$/.test(text) && Number(text) >= rule.minimum && Number(text) <= MAX_PROCESSES
        ? String(Number(text))
        : null;
    case 'boolean': {
      const value = /^(?:on|true|yes|1)$/i.test(text)
        ? 'on'
        : /^(?:off|false|no|0)$/i.test(text)
          ? 'off'
          : null;
      return rule.onlyOn && value === 'off' ? null : value;
    }
    case 'word':
      return rule.words.includes(text.toLowerCase()) ? text.toLowerCase() : null;
  }
}

function expectation(rule: Rule): string {
  switch (rule.kind) {
    case 'integer':
      return `is not an integer from ${rule.minimum} to ${MAX_PROCESSES}`;
    case 'boolean':
      return rule.onlyOn ? 'is not on' : 'is neither on nor off';
    case 'word':
      return `is not one of ${rule.words.join(', ')}`;
  }
}

/** Units are case-sensitive: PostgreSQL does not start with `gb`. */
const UNIT_MB: Readonly<Record<string, number>> = {
  kB: 1 / 1024,
  MB: 1,
  GB: 1024,
  TB: 1024 * 1024,
};

/** PostgreSQL 13 replaced wal_keep_segments, which old dynamic configurations still have. */
function keepSize(parameters: Readonly<Record<string, string>>, warnings: string[]): string {
  const segments = parameters.wal_keep_segments;
  const configured =
    parameters.wal_keep_size ??
    (segments !== undefined && /^\d+$/.test(segments) ? `${Number(segments) * 16}MB` : undefined);
  if (configured === undefined) return KEEP_SIZE.fallback;
  const [, size = '0', given = 'MB'] =
    /^(\d+(?:\.\d+)?)\s*(kB|MB|GB|TB)?$/i.exec(configured.trim()) ?? [];
  const unit =
    Object.keys(UNIT_MB).find((one) => one.toLowerCase() === given.toLowerCase()) ?? 'MB';
  const mb = Number(size) * (UNIT_MB[unit] ?? 1);
  if (mb >= KEEP_SIZE.minimumMb && mb <= KEEP_SIZE.maximumMb) return `${size}${unit}`;
  warnings.push(
    `wal_keep_size = ${JSON.stringify(configured)} ${NO_KEEP_SIZE}; using ${KEEP_SIZE.fallback}`,
  );
  return KEEP_SIZE.fallback;
}

/** The postmaster's arguments, in Patroni's order. */
export function postmasterArguments(
  dataDir: string,
  configFile: string,
  controlled: Controlled,
): string[] {
  return [
    '-D',
    dataDir,
    `--config-file=${configFile}`,
    ...controlled.commandLine.map(([name, value]) => `--${name}=${value}`),
  ];
}
