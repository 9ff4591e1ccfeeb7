/** Lets postgres read the recent journal of Tenure's units. The group systemd-journal would expose the whole system's. */

export const JOURNAL_SOCKET = '/run/tenure-logs.sock';

/** One for each service, so that a busy one does not displace the others. A message above 4 kB is printed as null. */
export const JOURNAL_COMMANDS: readonly (readonly string[])[] = [
  ...['etcd', 'machine', 'haproxy', 'pgbouncer'].map((name) => [
    '--lines=2000',
    `--unit=tenure-${name}`,
  ]),
  ['--lines=10000', '--unit=tenure', '--unit=tenure@*', '--unit=patroni*'],
].map((choice) => [
  '/usr/bin/journalctl',
  '--quiet',
  '--output=json',
  '--output-fields=MESSAGE,UNIT,_SYSTEMD_UNIT',
  ...choice,
]);

/** By their paths below /etc/systemd/system. The socket starts and stops with tenure-machine. */
export const JOURNAL_UNITS: Readonly<Record<string, string>> = {
  'tenure-machine.service.d/logs.conf': '[Unit]\nWants=tenure-logs.socket\n',
  'tenure-logs.socket': `[Unit]
Description=Tenure's journal for tenurectl report
StopWhenUnneeded=yes

[Socket]
ListenStream=${JOURNAL_SOCKET}
SocketUser=postgres
SocketMode=0600
RemoveOnStop=yes
Accept=yes
MaxConnections=4
`,
  'tenure-logs@.service': `# Runs as root, who owns the journal, but without capabilities and without input from the caller.
[Unit]
Description=Tenure's journal for tenurectl report
CollectMode=inactive-or-failed

[Service]
Type=oneshot
${JOURNAL_COMMANDS.map((words) => `ExecStart=-${words.join(' ')}`).join('\n')}
StandardInput=null
StandardOutput=socket
StandardError=journal
CapabilityBoundingSet=
NoNewPrivileges=yes
TimeoutStartSec=60
`,
};
