/** Identifies the member on this machine, and learns its secrets. */
import { join } from 'node:path';
import { clock, within } from '../../base/clock.ts';
import { messageOf, orElse } from '../../base/errors.ts';
import { entriesOf, readIfThere } from '../../base/files.ts';
import { valueAt } from '../../base/objects.ts';
import { type Config, type Loaded, lastGood, loadConfig, secretsOf } from '../../config/index.ts';
import { type Machine, machineWithFile, readPasswords } from '../../machines/settings.ts';
import { fieldsOf } from '../../peers/member-status.ts';
import { parseSettingLine, unquoteSetting } from '../../postgres/conf/conftext.ts';
import { readWithIncludes } from '../../postgres/conf/included.ts';
import type { PartRequest } from '../../postgres/exec/report-part.ts';
import { READ_MS } from './collection.ts';
import type { Mask } from './mask.ts';

export interface LocalMember {
  readonly scope: string;
  readonly name: string;
  readonly machine: Machine | null;
  /** The daemon's configuration or, if that has a `fault`, its last good one. Null on a witness. */
  readonly loaded: Loaded | null;
  readonly fault: string | null;
  /** The settings in PostgreSQL's files. Empty if they cannot be read. */
  readonly parameters: Readonly<Record<string, string>>;
  /** Why some secrets could not be learned. */
  readonly unread: readonly string[];
}

/** Null: the configuration is not that of a member or a witness. */
export async function findLocalMember(
  { configFile, environment }: Pick<PartRequest, 'configFile' | 'environment'>,
  mask: Mask,
): Promise<LocalMember | null> {
  const machine = configFile ? await machineWithFile(configFile).catch(() => null) : null;
  let [loaded, fault]: [Loaded | null, string | null] = [null, null];
  try {
    if (!machine?.witness) loaded = loadConfig(configFile, environment);
  } catch (error) {
    [loaded, fault] = [orElse(() => lastGood(configFile, environment), null), messageOf(error)];
  }
  const config = loaded?.config;
  const { scope, name } = config ?? machine ?? {};
  if (scope === undefined || name === undefined) return null;
  const users = Object.values(config?.postgresql.authentication ?? {});
  mask.spare([scope, name, ...users.map((user) => String(valueAt(user, ['username'])))]);
  // The shell's PWD is no password.
  mask.learn([loaded?.tree, machine?.etcd3, { ...environment, PWD: null }]);
  const parameters: Record<string, string> = {};
  const reads = [
    machine?.witness === false &&
      readPasswords(machine.layout)
        .then(Object.values)
        .then((all) => mask.hide(all)),
    config && readParameters(config).then((found) => Object.assign(parameters, found)),
    config && learnSecrets(mask, config),
    learnFolder(mask, config?.tenure.secrets_dir ?? machine?.layout.secrets),
  ];
  const results = await Promise.allSettled(
    reads.map((read) => within(clock, READ_MS, 'reading', Promise.resolve<unknown>(read))),
  );
  const unread = results.flatMap((one) => (one.status === 'rejected' ? messageOf(one.reason) : []));
  mask.learn({ parameters });
  return { scope, name, machine, loaded, fault, parameters, unread };
}

const textOf = async (path: string): Promise<string> => (await readIfThere(path)) ?? '';

async function readParameters({ postgresql }: Config): Promise<Record<string, string>> {
  const files = await Promise.all([
    readWithIncludes(
      join(postgresql.config_dir, `${postgresql.config_base_name ?? 'postgresql'}.conf`),
    ),
    readWithIncludes(join(postgresql.data_dir, 'postgresql.auto.conf')),
  ]);
  const settings = files
    .flatMap((text) => text.split('\n'))
    .flatMap((line) => parseSettingLine(line) ?? []);
  return Object.fromEntries(settings.map(({ name, value }) => [name, unquoteSetting(value)]));
}

async function learnSecrets(mask: Mask, config: Config): Promise<void> {
  mask.hide(secretsOf(config));
  const [inForce, dynamic, ...backups] = await Promise.all([
    textOf(join(config.tenure.state_dir, 'last-good.json')),
    textOf(join(config.postgresql.data_dir, 'patroni.dynamic.json')),
    textOf(join(config.tenure.state_dir, 'backup/pgbackrest.conf')),
    textOf(join(config.tenure.state_dir, 'backup/repo2/pgbackrest.conf')),
  ]);
  mask.learn([fieldsOf(inForce), fieldsOf(dynamic), ...backups]);
}

async function learnFolder(mask: Mask, folder: string | undefined): Promise<void> {
  if (folder === undefined) return;
  // A volume of Kubernetes also has directories.
  const names = (await entriesOf(folder)).filter((name) => !name.startsWith('.'));
  await Promise.all(
    names.map(async (name) => {
      const secret = await textOf(join(folder, name));
      mask.hide([secret]);
      mask.learn(secret);
    }),
  );
}
