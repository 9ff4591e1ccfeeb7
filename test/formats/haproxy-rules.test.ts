/** The migrations of haproxy.cfg, with more of an operator's edits than migrations.test.ts makes. */
import { expect, it } from 'vitest';
import { withClientsRule } from '../../src/machines/haproxy/clients.ts';
import { haproxyConfig, withServers } from '../../src/machines/haproxy/config.ts';
import { layoutOf } from '../../src/machines/layout.ts';
import { withPresentRules } from '../../src/machines/migrations/haproxy-rules.ts';
import type { Machine } from '../../src/machines/settings.ts';
import { PORTS } from '../machines/site.ts';
import { ADDRESS, storedText, WITH_MACHINES } from './fixtures.ts';

const machine = { address: ADDRESS, layout: layoutOf('/'), ports: PORTS } as Machine;
const servers = [{ slot: 1, name: 'db1', address: ADDRESS, witness: false }];
const migrate = (text: string) => withPresentRules(machine, text);
const read = (release: string) => storedText(release, 'etc/tenure/haproxy.cfg');
const [earlier, holding, scripted] = [read('0.2.0'), read('0.3.0'), read('0.4.0')];

/** The settings of each section, in any order. */
const settings = (text: string) =>
  text.split(/^(?=\w)/m).map((section) => section.match(/^ *[^#\s].*/gm)?.toSorted());

it.each(WITH_MACHINES)('gives the file of %s the settings of a new one, once', (release) => {
  const text = migrate(withClientsRule(machine, read(release)));
  expect(settings(text)).toEqual(settings(withServers(machine, haproxyConfig(machine), servers)));
  expect(text).not.toMatch(/agent|proc\.primary|_hold/);
  expect(migrate(text)).toBe(text);
});

it("keeps the operator's edits, and holds for 5 s with their timeout", () => {
  const own = '\nlisten own\n    bind *:9000\n    retries 2\n';
  const text = migrate(
    earlier
      .replace('maxconn 2020', 'maxconn 9000')
      .replace('timeout connect 200ms', 'timeout connect 1s # far away')
      .replace('timeout check 1s', 'timeout check 5s')
      .replaceAll('# tcp-request', 'tcp-request') + own,
  );
  for (const kept of [
    'maxconn 9280',
    '1s # far away',
    'wait_for_primary 5000\n',
    'watch&hold=0\n',
    own,
  ])
    expect(text).toContain(kept);
  expect(text).not.toContain('timeout check 2s');
  // An accept rule ends the evaluation.
  expect(text).toMatch(/wait_for_primary.*\n {4}tcp-request content accept if \{ req.len/s);
});

it("keeps the operator's balance and keepalives, also those from after the update", () => {
  const text = migrate(
    holding
      .replace(/(?<=6101\n.*\n +balance )roundrobin/, 'leastconn')
      .replace('srvtcpka-idle 30s', 'srvtcpka-idle 3s'),
  );
  expect(text).toMatch(/srvtcpka-idle 3s.*balance leastconn/s);
  expect(text).not.toContain('balance source');
  const undone = migrate(holding).replace('balance source', 'balance roundrobin');
  expect(migrate(undone)).toBe(undone);
});

it("keeps the operator's lines among the earlier rules, and their length of the hold", () => {
  const rule = '    # Ours\n    tcp-request content reject if { src 10.9.0.0/16 }\n';
  const own = '# Our reports\nlisten own\n    bind *:9000\n\n';
  const text = migrate(
    holding
      .replace('    acl from_agent', `${rule}$&`)
      .replace('retries 25', 'retries 50')
      .replace('agent-inter 5ms', '$& maxconn 90')
      .replace(/^backend agent-wait$/m, `${own}$&`),
  );
  for (const kept of [rule, own, 'default-server maxconn 90\n', 'delay 11s', 'primary 10000\n'])
    expect(text).toContain(kept);
});

it.each([
  ['listen primary', 'server own 10.0.0.9:5432'],
  ['listen primary', 'balance first'],
  ['listen primary', 'tcp-request content accept if LOCALHOST'],
  ['listen stats', 'monitor fail if !{ var(proc.primary) -m found }'],
  ['listen replicas', 'default-server agent-port 8101'],
  ['default-server downinter 50ms', 'http-check expect string ours'],
])('names a conflicting line after "%s": %s', (place, line) => {
  for (const file of [earlier, holding])
    expect(() => migrate(file.replace(place, `$&\n  ${line}`))).toThrow(`has the line "${line}"`);
});

it("puts the rules for reads after the operator's, and names an edit that would void them", () => {
  const withLine = (line: string) => scripted.replace('hash-type consistent', `$&\n    ${line}`);
  const reject = 'tcp-request content reject if { src 10.9.0.0/16 }';
  const text = migrate(withLine(reject).replace('balance source', 'balance leastconn'));
  expect(text).toMatch(/balance leastconn.*10\.9\.0\.0.*lua\.route_read/s);
  const accept = 'tcp-request content accept if LOCALHOST';
  expect(() => migrate(withLine(accept))).toThrow(`has the line "${accept}"`);
  expect(() => migrate(scripted.replace(/lua-load .*/, 'lua-load /etc/own.lua'))).toThrow(
    'has the line "lua-load /etc/own.lua"',
  );
});

it.each([
  ['http-check expect status 200', '', 'lacks the line "http-check expect status 200"'],
  ['frontend agent', 'frontend own', 'lacks the section "frontend agent"'],
])('names the missing line "%s"', (line, edit, message) => {
  expect(() => migrate(earlier.replace(line, edit))).toThrow(message);
});

it('changes nothing in a new file, whose HAProxy would have to reload', () => {
  const text = haproxyConfig(machine);
  expect(withClientsRule(machine, text)).toBe(text);
  expect(migrate(text)).toBe(text);
});
