/** The services of a machine, as command lines and as systemd units. */
import { join } from 'node:path';
import { packageFile } from '../../base/assets.ts';
import type { Machine } from '../settings.ts';
import { findProgram } from './programs.ts';

/** The exit status with which tenure-machine asks to be started again. */
export const RESTART_STATUS = 75;

/** The exit status of a launcher on a machine that was removed from its cluster, or has left it. */
const OUT_OF_SERVICE_STATUS = 3;

export interface RestartRule {
  readonly when: 'always' | 'on-failure';
  /** An exit status that is no failure. */
  readonly success?: number;
  /** Overrides `when` for that status. */
  readonly thenRestart?: boolean;
}

/** etcd exits when its member is removed, and may return as a learner. The launcher takes PgBouncer's place while that is turned off. */
export const LAUNCHER: RestartRule = {
  when: 'always',
  success: OUT_OF_SERVICE_STATUS,
  thenRestart: false,
};

/** When systemd starts a service again. The daemon's unit is in the package. In a container, runit restarts them all. */
const RESTART_RULES = {
  'tenure-etcd': LAUNCHER,
  'tenure-machine': { when: 'on-failure', success: RESTART_STATUS, thenRestart: true },
  'tenure@main': { when: 'on-failure' },
  'tenure-haproxy': { when: 'on-failure', success: 143 },
  'tenure-pgbouncer': LAUNCHER,
} as const satisfies Record<string, RestartRule>;

export function restartLines({ when, success, thenRestart }: RestartRule): string {
  return [
    `Restart=${when}`,
    ...(thenRestart === undefined
      ? []
      : [`Restart${thenRestart ? 'Force' : 'Prevent'}ExitStatus=${success}`]),
    ...(success === undefined ? [] : [`SuccessExitStatus=${success}`]),
  ].join('\n');
}

export const quoted = (word: string): string => (/\s/.test(word) ? `"${word}"` : word);

export interface Service {
  readonly unit: string;
  readonly command: readonly string[];
  readonly restart: RestartRule;
  /** The file to write below /etc/systemd/system, and its text. */
  readonly file: readonly [path: string, text: string];
}

export function shipped(path: string): string {
  const file = packageFile(path);
  if (file === null) throw new Error(`${path} is missing from Tenure's installation`);
  return file;
}

function service(
  unit: keyof typeof RESTART_RULES,
  command: readonly string[],
  lines: { readonly unit: readonly string[]; readonly service: readonly string[] },
): Service {
  const restart = RESTART_RULES[unit];
  const text = `# Written by tenurectl init or join, which never overwrite it.
[Unit]
${lines.unit.join('\n')}
Wants=network-online.target
After=network-online.target
StartLimitIntervalSec=0

[Service]
Type=exec
User=postgres
Group=postgres
ExecStart=${command.map(quoted).join(' ')}
${[...lines.service, restartLines(restart)].join('\n')}
RestartSec=500ms
NoNewPrivileges=yes
LimitNOFILE=65536
UMask=0077

[Install]
WantedBy=multi-user.target
`;
  return { unit, command, restart, file: [`${unit}.service`, text] };
}

/** Root writes the units, so no text from machine.yml may reach them. */
export interface ServiceChoice {
  readonly witness: boolean;
  readonly cluster: { readonly own_etcd: boolean };
}

/** In the order in which they start. */
export function servicesOf({
  layout,
  cluster,
  witness,
}: ServiceChoice & Pick<Machine, 'layout'>): Service[] {
  const unlessRemoved = `ConditionPathExists=!${layout.removed}`;
  const program = (name: string): string => findProgram(name) ?? name;
  const root = layout.root === '/' ? [] : ['--root', layout.root];
  const etcd = service('tenure-etcd', [shipped('bin/tenure-etcd'), layout.etcd], {
    unit: ['Description=etcd for Tenure', `RequiresMountsFor=${layout.lib}`],
    service: ['OOMScoreAdjust=-900', 'StateDirectory=tenure', 'StateDirectoryMode=0700'],
  });
  const machine = service('tenure-machine', [shipped('bin/tenurectl'), 'serve-machine', ...root], {
    unit: ["Description=Tenure's joins, certificates and etcd membership"],
    service: [],
  });
  const daemon: Service = {
    unit: 'tenure@main',
    command: [shipped('bin/tenure'), layout.tenure],
    restart: RESTART_RULES['tenure@main'],
    file: [
      join('tenure@main.service.d', 'machine.conf'),
      `# At a shutdown, the daemon hands over while etcd and the proxies still run.
[Unit]
After=tenure-etcd.service tenure-haproxy.service tenure-pgbouncer.service
${unlessRemoved}
`,
    ],
  };
  const haproxy = service('tenure-haproxy', [program('haproxy'), '-W', '-f', layout.haproxy], {
    unit: ['Description=HAProxy for Tenure', unlessRemoved],
    service: [
      `ExecReload=${program('haproxy')} -c -q -f ${layout.haproxy}`,
      'ExecReload=/bin/kill -USR2 $MAINPID',
    ],
  });
  const pgbouncer = service(
    'tenure-pgbouncer',
    [shipped('bin/tenure-pgbouncer'), layout.pgbouncer],
    {
      unit: ['Description=PgBouncer for Tenure', unlessRemoved],
      service: [
        'ExecReload=/bin/kill -HUP $MAINPID',
        '# SIGINT and then SIGTERM end every version at once, and cleanly.',
        'ExecStop=-/bin/kill -INT $MAINPID',
      ],
    },
  );
  return [
    ...(cluster.own_etcd ? [etcd] : []),
    machine,
    ...(witness ? [] : [daemon, haproxy, pgbouncer]),
  ];
}
