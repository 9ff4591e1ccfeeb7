/** Makes Tenure's settings from those of the former daemon. Pure. */
import { isDeepStrictEqual } from 'node:util';
import { isObject, type Tree, valueAt } from '../../../base/objects.ts';
import { LEFT_OUT } from '../../../config/generate.ts';
import { readOnlyApiSchema } from '../../../config/schema/network.ts';
import { holdsSecret, sharedPostgresqlKeys } from '../../../config/shared-keys.ts';
import type { Rules } from '../../../machines/adoption/former.ts';
import { configText, hbaRules, loginOf, tenureTree } from '../../../machines/daemon/config.ts';
import type { ClusterSettings, Machine, Passwords } from '../../../machines/settings.ts';
import { isControlled } from '../../../postgres/conf/commandline.ts';
import { NOT_SHARED } from '../setup/adopt.ts';
import { hasOwnCertificate, type Survey } from './survey.ts';

const sectionOf = (tree: Tree, name: string): Tree => (isObject(tree[name]) ? tree[name] : {});
const only = <T>(
  tree: Readonly<Record<string, T>>,
  keep: (key: string) => boolean,
): Record<string, T> => Object.fromEntries(Object.entries(tree).filter(([key]) => keep(key)));

export function adoptedCluster(
  { former, config, server, rules }: Survey,
  sharedKeys: boolean,
): Pick<ClusterSettings, 'postgres_port' | 'roles' | 'adopted' | 'former'> {
  const {
    listen,
    authentication: { superuser, replication },
  } = config.postgresql;
  const { sslmode, sslrootcert } = replication;
  return {
    postgres_port: listen.port,
    // Subscribers and backup tools may use the former roles, so `rotate` must not change those.
    roles: {
      superuser: superuser.username,
      replication: 'tenure_replicator',
      rewind: 'tenure_rewinder',
    },
    adopted: { hba: [...rules.hba], ident: [...rules.ident] },
    former: {
      product: former.product,
      system: server.system,
      shared_keys: sharedKeys,
      own_certificate: hasOwnCertificate(server)
        ? { sslmode: sslmode?.startsWith('verify') ? sslmode : 'require', sslrootcert }
        : undefined,
      parameters: only(
        server.baseSettings,
        (name) => !LEFT_OUT.test(name) && !NOT_SHARED.test(name) && !isControlled(name),
      ),
    },
  };
}

/** The replica methods of Debian's package patroni, which wrap pg_basebackup and disappear with that package. */
export function packagedMethods({ tree }: Pick<Survey, 'tree'>): string[] {
  const section = sectionOf(tree, 'postgresql');
  return Object.keys(section).filter((name) =>
    String(valueAt(section, [name, 'command'])).startsWith('/usr/share/patroni/'),
  );
}

/** Puts Tenure's rules before those of each role, and replaces the common lists with the wanted ones among `rules`. */
function withRules(
  section: Tree,
  cluster: ClusterSettings,
  rules: Rules,
  wanted: (kind: keyof Rules) => boolean,
): Tree {
  const withOwn = (hba: readonly string[]): string[] =>
    hbaRules({ ...cluster, adopted: { hba: [...hba], ident: [] } }, {});
  const others = Object.entries(only(section, (key) => !/^pg_(hba|ident)$/.test(key))).map(
    ([key, value]) => [
      key,
      key.startsWith('pg_hba_') && Array.isArray(value) && value.length > 0
        ? withOwn(value)
        : value,
    ],
  );
  return {
    ...Object.fromEntries(others),
    ...(wanted('hba') && { pg_hba: withOwn(rules.hba) }),
    ...(wanted('ident') && rules.ident.length > 0 && { pg_ident: rules.ident }),
  };
}

/** The first `/config`. It has the first machine's rules, unless they hold a secret. */
export function adoptedConfig(dynamic: Tree, cluster: ClusterSettings): Tree {
  const rules = cluster.adopted ?? { hba: [], ident: [] };
  const section = sectionOf(dynamic, 'postgresql');
  const postgresql = withRules(section, cluster, rules, (kind) => !holdsSecret(kind, rules[kind]));
  return { ...dynamic, postgresql, pause: true };
}

export function adoptedFile(machine: Machine, passwords: Passwords, survey: Survey): string {
  const { tree, config } = survey;
  const { scope, namespace, name, restapi, etcd3, postgresql, tenure } = tenureTree(
    machine,
    passwords,
  );
  const api = only(
    sectionOf(tree, 'restapi'),
    (key) =>
      key in readOnlyApiSchema.shape &&
      (key !== 'authentication' || config.restapi.protect_reads === true),
  );
  return configText(machine, {
    ...{ scope, namespace, name, restapi, etcd3 },
    ...only(tree, (key) => ['log', 'watchdog', 'tags'].includes(key)),
    ...(machine.zone && { tags: { ...sectionOf(tree, 'tags'), zone: machine.zone } }),
    postgresql: postgresqlSection(machine, passwords, survey, postgresql),
    tenure: {
      ...tenure,
      default_parameters: undefined,
      ...sectionOf(tree, 'tenure'),
      read_only_api: api,
    },
  });
}

/** @param usual the section of a new machine */
function postgresqlSection(
  machine: Machine,
  passwords: Passwords,
  survey: Survey,
  usual: Tree,
): Tree {
  const { cluster } = machine;
  const { tree, rules, server, config, dynamic } = survey;
  const shared = sharedPostgresqlKeys(dynamic);
  const packaged = packagedMethods(survey);
  const section = only(sectionOf(tree, 'postgresql'), (key) => !packaged.includes(key));
  const methods = config.postgresql.create_replica_methods?.map((one) =>
    packaged.includes(one) ? 'basebackup' : one,
  );
  const logins = sectionOf(section, 'authentication');
  const isOwn = (kind: keyof Rules): boolean =>
    holdsSecret(kind, rules[kind]) || !isDeepStrictEqual(rules[kind], cluster.adopted?.[kind]);
  const { unix_socket_directories: usualSockets, ...usualTls } = sectionOf(usual, 'parameters');
  const { unix_socket_directories: sockets } = server.settings;
  return {
    ...withRules(section, cluster, rules, isOwn),
    // The cluster's certificate names the address, and the operator's perhaps only the host name.
    ...(!cluster.former?.own_certificate && { connect_address: usual.connect_address }),
    create_replica_methods: methods && [...new Set(methods)],
    bin_dir: config.postgresql.bin_dir ?? server.binDir,
    // After a rollback, Patroni would keep another file in primary_conninfo.
    pgpass: config.postgresql.pgpass,
    authentication: {
      superuser: { ...sectionOf(logins, 'superuser'), username: cluster.roles.superuser },
      // tenure-machine replaces it after the switch.
      replication: logins.replication,
      rewind: loginOf(machine, passwords, 'rewind'),
    },
    parameters: {
      ...sectionOf(section, 'parameters'),
      // A new machine takes these from this file. Those of `/config` stay there, so that edit-config can change them.
      ...(cluster.former?.own_certificate
        ? only(
            server.settings,
            (name) => name.startsWith('ssl') && !(`postgresql.parameters.${name}` in shared),
          )
        : usualTls),
      // Tenure's services look for it here. After a rollback, its removal would leave a restart pending.
      ...(sockets !== usualSockets && { unix_socket_directories: sockets }),
    },
  };
}
