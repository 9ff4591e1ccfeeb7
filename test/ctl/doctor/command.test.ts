/** `doctor` with members that give no diagnostics, and the quoting of its output. */
import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { TlsError } from '../../../src/base/net/tls.ts';
import { reportText } from '../../../src/ctl/doctor/command.ts';
import { unusedDefaults } from '../../../src/ctl/unused-features.ts';
import { examine } from '../../../src/health/examine.ts';
import { shell, tenurectl } from '../../../src/health/remedies.ts';
import { INITIAL_SETTINGS } from '../../../src/machines/daemon/config.ts';
import { Scene } from '../scene.ts';
import { diagnostics, endpoint, factsWith, known, UNKNOWN } from './facts.ts';

it.each([
  ['Patroni', { status: 501 }, 0],
  ['ctl.authentication', { status: 401 }, 1],
  ['restapi.allowlist', { status: 403 }, 1],
  ['cannot read its diagnostics', { text: '{"name": 1}' }, 0],
  ['leads to n1 of cluster demo', { text: JSON.stringify(diagnostics('n1')) }, 0],
  ['ERROR failover.no-daemon', new Error('connection refused'), 1],
  ['ERROR certificates.rejected on n1', new TlsError('certificate has expired'), 1],
])('passes nothing and says "%s"', async (text, reply, code) => {
  const scene = await Scene.of();
  scene.reply = () => reply;
  const output = await scene.said('doctor');
  expect(output).toContain(text);
  expect(output).toContain('Passed: none');
  expect(await scene.run('doctor')).toBe(code);
  expect(await scene.run('--strict', 'doctor')).toBe(1);
});

it('quotes words so that bash reads them back', () => {
  const words = ['', 'a b', "it's", `'$HOME' "x"`, '`echo`', '*', '~', "a\n'\\\u001b\u0085ü"];
  expect(execFileSync('bash', ['-c', shell('printf', '%s|', ...words)], { encoding: 'utf8' })).toBe(
    `${words.join('|')}|`,
  );
});

it('repeats the global options, and keeps a name from being read as an option', () => {
  const facts = factsWith({ facts: { options: ['-c', 'my file'] } });
  expect(tenurectl(facts, 'restart', ['-n'], ['--pending'])).toBe(
    "tenurectl -c 'my file' restart --pending -- demo -n",
  );
});

it('sends no control character to the terminal', () => {
  expect(reportText(examine(factsWith({ facts: { scope: 'a\u001b[2J' } })))).toContain(
    'Cluster a\\x1b[2J: 0 errors',
  );
});

it('puts an etcd outage first, and neither passes failover nor starts a daemon that answered', () => {
  const both = { etcd: [endpoint({ readMs: UNKNOWN })] };
  expect(examine(factsWith({ both })).passed).not.toContain('failover');
  const report = examine(factsWith({ both, primary: { server: null, stale: 'stopped' } }));
  expect(report.findings[0]?.id).toBe('etcd.unreachable');
  expect(reportText(report)).not.toContain('Start the daemon');
});

it('names the pending settings, and warns before a restart of the primary', () => {
  const facts = factsWith({ primary: { pendingRestart: true } });
  const members = facts.members.map((one) => ({ ...one, pendingSettings: ['shared_buffers'] }));
  expect(reportText(examine({ ...facts, members }))).toMatch(
    /shared_buffers.*n1 .it is the primary/s,
  );
});

it('reports a dead member once, and what passed on the others', () => {
  const facts = factsWith({ n1: { logins: known([]) }, standby: { server: null, stale: 'down' } });
  const members = facts.members.with(1, { name: 'n2', diagnostics: UNKNOWN, unreachable: true });
  const text = reportText(examine({ ...facts, members }));
  expect(text.match(/NOT CHECKED .* on n2/g)).toHaveLength(1);
  expect(text).toContain('Check that n2 is switched on and reachable, and start its daemon');
  expect(text).toContain('Passed on the members that answered: etcd, hba');
  expect(text).not.toContain('Passed: none');
});

it('offers failsafe_mode, unless the operator has chosen', () => {
  expect(unusedDefaults({ ttl: 30 }, false).join()).toContain('edit-config -s failsafe_mode=true');
  for (const failsafe_mode of [true, false])
    expect(unusedDefaults({ failsafe_mode }, false).join()).not.toContain('failsafe_mode');
  expect(unusedDefaults(INITIAL_SETTINGS, false).join()).not.toContain('failsafe_mode');
});
