/**
 * Merges `postgresql.parameters` and `recovery_conf` of all layers. Parameters that must match on every member come
 * only from the dynamic configuration (C-6.4). The values are validated where they are applied.
 */
import { isControlled } from '../postgres/conf/commandline.ts';
import { isRecoverySetting } from '../postgres/conf/conftext.ts';

type Parameters = Readonly<Record<string, string>>;

/** Names are in lower case. Each ignored parameter adds a line to `warnings`. */
export function effectiveParameters(
  dynamic: Parameters,
  local: Parameters,
  warnings: string[],
): Parameters {
  const effective: Record<string, string> = { ...dynamic };
  for (const [name, value] of Object.entries(local)) {
    if (!isControlled(name)) effective[name] = value;
    else if (effective[name] !== value) {
      warnings.push(`postgresql.parameters.${name} is ignored: ${sourceOf(name)}`);
    }
  }
  return effective;
}

/** Whether a parameter cannot be set per role, because it must match on all members or the leader manages it. */
export function isSharedByAll(name: string): boolean {
  return isControlled(name) || name === 'synchronous_standby_names';
}

function sourceOf(name: string): string {
  if (name === 'listen_addresses' || name === 'port') return 'it comes from postgresql.listen';
  return 'it must be the same on every member; set it in /config with tenurectl edit-config';
}

/** Recovery settings that the daemon writes itself. */
const OWN_RECOVERY =
  /^(primary_|recovery_target|standby_mode$|trigger_file$|promote_trigger_file$)/;

/** Since PostgreSQL 12, recovery settings are ordinary parameters. Like Patroni, Tenure accepts them there. */
function recoveryAmong(parameters: Parameters = {}): Parameters {
  return Object.fromEntries(
    Object.entries(parameters).filter(
      ([name]) => isRecoverySetting(name) && !OWN_RECOVERY.test(name),
    ),
  );
}

interface Layer {
  readonly parameters?: Parameters | undefined;
  readonly recovery_conf?: Parameters | undefined;
}

export function effectiveRecovery(dynamic: Layer, local: Layer, warnings: string[]): Parameters {
  const all = {
    ...dynamic.recovery_conf,
    ...local.recovery_conf,
    ...recoveryAmong(dynamic.parameters),
    ...recoveryAmong(local.parameters),
  };
  for (const name of Object.keys(dynamic.recovery_conf ?? {})) {
    const own =
      local.recovery_conf?.[name] ?? dynamic.parameters?.[name] ?? local.parameters?.[name];
    if (local.recovery_conf === undefined || own !== undefined || OWN_RECOVERY.test(name)) continue;
    warnings.push(
      `/config postgresql.recovery_conf.${name} applies, although Patroni ignores it when the local file has a recovery_conf; copy it there, or remove it from /config`,
    );
  }
  const ignored = Object.keys(all).filter((name) => OWN_RECOVERY.test(name));
  for (const name of ignored) {
    warnings.push(`postgresql.recovery_conf.${name} is ignored: the daemon sets it itself`);
  }
  return Object.fromEntries(Object.entries(all).filter(([name]) => !ignored.includes(name)));
}
