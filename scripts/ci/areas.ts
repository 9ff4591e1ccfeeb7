/** Which slow tests a change selects. test/repo/ci-areas.test.ts fails on a folder or a slow test that is missing here. */
import { dirname, matchesGlob } from 'node:path';
import { JOBS, type Job } from '../../test/support/rotation.ts';

export interface Area {
  readonly name: string;
  /** Globs of folders, without their subfolders, or of files. */
  readonly sources: readonly string[];
  /** The real-server tests that say most for their time. */
  readonly main?: string;
  /** The other tests, the most relevant first. */
  readonly more: readonly string[];
}

const real = (glob: string): string => `test/${glob}.real.test.ts`;
const systemd = (glob: string): string => `test/e2e/containers/tutorial.${glob}.container.test.ts`;
const TUTORIAL = 'test/e2e/containers/tutorial.container.test.ts';

/** The most destructive code comes first. A test is a glob of test files, or of suites in `JOBS`. */
export const AREAS: readonly Area[] = [
  {
    name: 'recover',
    sources: ['src/machines/recovery', 'src/ctl/machines/recover'],
    main: real('machines/**/recover*'),
    more: [real('machines/**/addresses*'), systemd('recover')],
  },
  {
    name: 'restore in place',
    sources: ['src/restore', 'src/replacement', 'src/ctl/maintenance/restore'],
    main: real('ctl/maintenance/restore/restore'),
    more: [real('**/restore/**/*'), systemd('restore')],
  },
  {
    name: 'major upgrade',
    sources: ['src/upgrade', 'src/replacement', 'src/ctl/maintenance/upgrade'],
    main: real('ctl/maintenance/upgrade/upgrade'),
    more: [real('**/upgrade/**/*'), real('**/upgrade-*'), real('machines/**/obstacles')],
  },
  {
    name: 'rotate',
    sources: [
      'src/machines/{rotation,secrets,tls}',
      'src/ctl/machines/{rotate,secret}',
      'src/machines/postgres/role-passwords.ts',
    ],
    main: real('machines/**/rotation'),
    more: [real('machines/**/rotat*'), real('machines/**/backups'), systemd('change')],
  },
  {
    name: 'rewind and clone',
    sources: ['src/postgres/{rewind,provision,wal}', 'src/core/{replica,timeline}'],
    main: real('postgres/rewind/rejoin'),
    more: [
      real('postgres/{rewind,provision,wal}/*'),
      real('backup/delta-clone'),
      real('e2e/cluster/{reinitialize,other-data,manual-promotion}'),
      real('machines/**/recover'),
      'postgres17',
    ],
  },
  {
    name: 'backups and the archive',
    sources: ['src/backup', 'src/ctl/backup', 'src/postgres/archive'],
    main: real('backup/backup'),
    more: [
      real('{backup,postgres/archive}/*'),
      real('**/*{archive,backups}*'),
      real('machines/**/{recover,restore-from}'),
      real('ctl/maintenance/restore/restore'),
      systemd('restore'),
    ],
  },
  {
    name: 'elections and fencing',
    sources: [
      'src/core',
      'src/core/{election,leader,memory,model,operations,sync,takeover}',
      'src/ha',
      'src/ha/{act,failovers,failsafe,lease,observe,takeover}',
      'src/{fence,peers,state}',
      'bin/tenure-{guard,watchdog}',
    ],
    main: real('e2e/cluster/{takeover,cut-off}'),
    more: [
      real('e2e/cluster/{hung,unpromotable,client-gate,held-logins}'),
      real('e2e/daemon/watchdog'),
      'takeovers',
      'chaos-*sync*',
      'chaos-{quorum,failsafe}',
      'mutants',
      real('{e2e/cluster,sim/*}/*'),
      'test/{model,sim/tests}/*.sim.test.ts',
    ],
  },
  {
    name: 'replication and slots',
    sources: ['src/core/slots', 'src/postgres/replication'],
    main: real('e2e/cluster/logical-slots'),
    more: [
      real('postgres/replication/*'),
      real('**/*{slot,replication,synchronous}*'),
      'postgres17',
    ],
  },
  {
    name: 'init, join and leave',
    sources: [
      'src/machines',
      'src/machines/{postgres,system}',
      'src/ctl/machines{,/setup,/setup/container,/leave}',
      'src/machines/*/config.ts',
      'src/procedures/step-list.ts',
      'src/machine.ts',
    ],
    main: real('machines/**/lifecycle'),
    more: [
      real('machines/**/{removal,services,options,obstacles,restore-from}'),
      TUTORIAL,
      real('machines/**/*'),
      'chaos-machines',
    ],
  },
  {
    name: 'the adoption of a running cluster',
    sources: [
      'src/machines/adoption',
      'src/ctl/machines/adopt',
      'src/ctl/machines/root/former-unit.ts',
      'src/daemon/read-only-api.ts',
      'docs/guide/migrating-from-patroni.md',
    ],
    more: ['adoption13', 'adoption12'],
  },
  {
    name: 'init --restore-from',
    sources: ['src/ctl/machines/setup/backups'],
    main: real('machines/**/restore-from'),
    more: [real('machines/**/{restore,backup}*'), systemd('{restore,change}')],
  },
  {
    name: "the machines' etcd",
    sources: ['src/machines/etcd', 'bin/tenure-etcd'],
    main: real('machines/**/etcd-replacement'),
    more: [real('machines/**/etcd*'), real('machines/**/{full-disk,recover}'), systemd('disk')],
  },
  {
    name: 'the store',
    sources: ['src/store', 'src/store/{codec,etcd,reset}', 'src/core/dcs-reset'],
    main: real('e2e/cluster/etcd-restore'),
    more: [real('store/**/*'), real('e2e/*/{etcd-*,dns-outage,other-store,garbage}'), 'upgrade'],
  },
  {
    name: 'standby clusters and sites',
    sources: ['src/core/standby-cluster', 'src/ctl/sites'],
    main: real('ctl/sites/sites'),
    more: [real('e2e/cluster/standby-cluster'), real('ctl/sites/*')],
  },
  {
    name: 'import',
    sources: ['src/importer', 'src/importer/{logical,sqlite}', 'src/ctl/import'],
    main: real('ctl/import/import'),
    more: [real('{importer,ctl/import}/**/*')],
  },
  {
    name: 'full disks',
    sources: ['src/postgres/{reserve,space}'],
    main: real('postgres/reserve'),
    more: [real('**/*{disk,reserve,relief}*'), real('health/resources'), systemd('disk')],
  },
  {
    name: "PostgreSQL's processes and settings",
    sources: ['src/postgres', 'src/postgres/{conf,exec,probe,process,requirements,sql}'],
    main: real('postgres/life'),
    more: [
      real('postgres/{process,conf,sql}/*'),
      real('e2e/cluster/slow-*'),
      real('postgres/**/*'),
      'postgres17',
    ],
  },
  {
    name: 'the versions of the programs',
    sources: ['src/base/program-versions.ts', 'src/postgres/wal', 'scripts/env/*unstable*'],
    more: ['unstable-*'],
  },
  {
    name: 'rolling restart and drain',
    sources: ['src/procedures', 'src/ctl/maintenance', 'src/ctl/maintenance/{drain,rolling}'],
    main: real('ctl/maintenance/rolling/rolling'),
    more: [real('ctl/maintenance/{drain,rolling}/*'), real('ctl/maintenance/**/*')],
  },
  {
    name: 'PgBouncer',
    sources: ['src/poolers', 'src/machines/pgbouncer', 'deploy/pgbouncer', 'bin/tenure-pgbouncer'],
    main: real('poolers/poolers'),
    more: [
      real('**/*pgbouncer*'),
      real('poolers/*'),
      real('machines/**/full-disk'),
      systemd('change'),
    ],
  },
  {
    name: 'the daemon and its configuration',
    sources: [
      'src',
      'src/{base,config,daemon,preflight}',
      'src/base/{log,net,users}',
      'src/config/{input,schema}',
      'src/daemon/config-check',
      'bin',
    ],
    main: real('e2e/daemon/running'),
    more: [
      real('e2e/daemon/*'),
      real('e2e/cluster/{secure,dns-outage,container,scripts,adoption}'),
      'upgrade',
    ],
  },
  {
    name: 'health checks',
    sources: [
      'src/health',
      'src/health/checks',
      'src/{daemon,machines}/health',
      'src/ctl/{doctor,silences}',
      'src/postgres/diagnostics',
    ],
    main: real('ctl/doctor/doctor'),
    more: [
      real('{health,ctl/doctor}/**/*'),
      real('{e2e/cluster/causes,machines/setup/expected-members}'),
      systemd('{health,disk}'),
    ],
  },
  {
    name: 'tenurectl report',
    sources: [
      'src/ctl/report',
      'src/machines/system/journal.ts',
      'src/postgres/exec/report-part.ts',
    ],
    main: real('ctl/report/machines'),
    more: [real('ctl/report/*'), systemd('report')],
  },
  {
    name: 'the REST API and metrics',
    sources: [
      'src/{api,monitor,protocol,status}',
      'src/api/{http,metrics,monitoring,openapi,write}',
      'src/ctl/tokens',
      'deploy/monitoring{,/**}',
    ],
    main: real('e2e/cluster/operations'),
    more: [
      real('e2e/cluster/{tokens,monitoring-routes,patroni-behavior}'),
      real('{monitor,e2e/fuzz,e2e/prometheus}/*'),
    ],
  },
  {
    name: 'the client library',
    sources: ['src/client', 'deploy/client'],
    main: real('client/servers'),
    more: [real('client/*'), 'install'],
  },
  {
    name: 'tenure-machine',
    sources: [
      'src/machines/{service,system}',
      'src/machines/*/restart*.ts',
      'src/ctl/machines/root',
    ],
    main: real('machines/**/services'),
    more: [real('machines/**/{idle,haproxy*}'), real('health/machines'), systemd('system')],
  },
  {
    name: "the machines' shared settings",
    sources: ['src/machines/daemon', 'src/ctl/machines/migrate-config', 'src/ctl/config'],
    main: real('machines/**/edit-config'),
    more: [real('machines/**/*config*'), systemd('{change,release}')],
  },
  {
    name: 'routing and client access',
    sources: [
      'src/machines/{haproxy,tls,client-networks.ts}',
      'src/ctl/machines/connection',
      'deploy/{haproxy,keepalived,libpq}',
    ],
    main: real('machines/**/access'),
    more: [
      real('**/*{lost-machine,cancel,proxy,proxies,keepalived,held-logins}*'),
      systemd('change'),
    ],
  },
  {
    name: 'notifications',
    sources: ['src/notify', 'bin/tenure-notify'],
    main: real('notify/notify'),
    more: [real('notify/*'), systemd('health')],
  },
  {
    name: 'the other commands of tenurectl',
    sources: ['src/ctl', 'src/ctl/completion'],
    main: real('ctl/program'),
    more: [real('ctl/{,completion/}*'), systemd('manual'), real('ctl/**/*')],
  },
  {
    name: 'the dashboard',
    sources: [
      'src/dashboard',
      'src/dashboard/{actions,model,panels,static,styles,widgets}',
      'src/api/dashboard',
    ],
    main: real('e2e/dashboard/dashboard'),
    more: [real('e2e/dashboard/*')],
  },
  {
    name: 'the chart',
    sources: ['deploy/helm{,/**}', 'scripts/kubernetes', 'Dockerfile', 'deploy/containers'],
    main: real('e2e/kubernetes/templates'),
    more: [real('e2e/kubernetes/*')],
  },
  {
    name: 'packages',
    sources: ['deploy/{debian,rpm,systemd}', 'scripts/build', 'package{,-lock}.json'],
    more: ['install', systemd('{system,release}'), 'upgrade', 'images'],
  },
  {
    name: 'images',
    sources: [
      'deploy/containers{,/host}',
      'src/ctl/machines/setup/container',
      'src/base/{container,system-commands}.ts',
      'src/machines/system/{runit,own-address}.ts',
      'Dockerfile',
      'docker-compose*.yml',
    ],
    main: real('e2e/cluster/container'),
    more: ['images', 'hosts'],
  },
  {
    name: 'the manual',
    sources: ['docs/**', 'scripts/site{,/**}'],
    main: 'site',
    more: [],
  },
  {
    name: 'the typed pages of the manual',
    sources: ['docs/guide', 'test/e2e/containers'],
    more: [TUTORIAL, systemd('manual'), systemd('*'), 'hosts'],
  },
  {
    name: 'fault runs',
    sources: ['scripts/{chaos,takeovers}', 'scripts/chaos/machines'],
    more: ['chaos-quorum', 'takeovers', 'chaos-*'],
  },
  {
    name: 'mutants and the model',
    sources: ['scripts/{mutants,sim}', 'test/{model,mutants,sim}{,/**}'],
    more: ['mutants', real('sim/**/*'), 'test/{model,sim/tests}/*.sim.test.ts'],
  },
  {
    name: 'the lab and other tools',
    sources: [
      'scripts/{ci,demo,drill,env,lib,overload}',
      'scripts/bench{,/**}',
      'test/support/lab',
    ],
    more: [real('tools/**/*')],
  },
];

export const globsOf = ({ main, more }: Area): readonly string[] => (main ? [main, ...more] : more);

export const areasNaming = (path: string): readonly Area[] =>
  AREAS.filter(({ sources }) => sources.some((glob) => matchesGlob(path, glob)));

/** A folder without an entry, such as a deleted one, belongs to its parent. */
export function areasOf(file: string): readonly Area[] {
  if (file.endsWith('.test.ts')) return [];
  let folder = dirname(file);
  while (folder !== '.' && areasNaming(folder).length === 0) folder = dirname(folder);
  return [...areasNaming(file), ...areasNaming(folder)];
}

export function jobsMatching(glob: string): readonly Job[] {
  const matches = (name: string): boolean => matchesGlob(name, glob);
  return JOBS.filter(({ suite, files }) => matches(suite) || files.some(matches));
}
