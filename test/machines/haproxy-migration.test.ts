import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { withClientsRule } from '../../src/machines/access/client-files.ts';
import { haproxyConfig, withServers } from '../../src/machines/files/haproxy-config.ts';
import { withHoldRules } from '../../src/machines/files/haproxy-migration.ts';
import { DEFAULT_PORTS, layoutOf } from '../../src/machines/layout.ts';
import { withClientCertificate } from '../../src/machines/rotation/haproxy.ts';
import type { Machine } from '../../src/machines/settings.ts';

const machine = { address: '10.0.0.11', layout: layoutOf('/'), ports: DEFAULT_PORTS } as Machine;
const earlier = withServers(
  machine,
  readFileSync(join(import.meta.dirname, 'earlier-haproxy.cfg'), 'utf8'),
  [],
);

/** The settings of each section, in any order. */
const settings = (text: string) =>
  text.split(/^(?=\w)/m).map((section) => section.match(/^ *[^#\s].*/gm)?.toSorted());

it('gives the file of an earlier init the settings of a new one, once', () => {
  const text = withHoldRules(
    withClientCertificate(withClientsRule(machine, earlier), machine.layout),
  );
  expect(settings(text)).toEqual(settings(haproxyConfig(machine)));
  expect(withHoldRules(text)).toBe(text);
});

it("keeps the operator's edits, and holds for 5 s with their timeout", () => {
  const own = '\nlisten own\n    bind *:9000\n    retries 2\n';
  const text = withHoldRules(
    earlier
      .replace('maxconn 2020', 'maxconn 9000')
      .replace('timeout connect 200ms', 'timeout connect 1s # far away')
      .replace('timeout check 1s', 'timeout check 5s')
      .replaceAll('# tcp-request', 'tcp-request') + own,
  );
  for (const kept of ['maxconn 9280', '1s # far away', 'retries 5\n', 'watch&hold=0\n', own])
    expect(text).toContain(kept);
  expect(text).not.toContain('timeout check 2s');
  // An accept rule ends the evaluation.
  expect(text).toMatch(/set-var\(proc.attempt\).*\n {4}tcp-request content accept if \{ req.len/s);
});

it.each([
  ['force-persist if TRUE', '', 'lacks the line "force-persist if TRUE"'],
  ['listen primary', '$&\n  server own 10.0.0.9:5432', 'has the line "server own 10.0.0.9:5432"'],
  ['frontend agent', 'frontend own', 'lacks the section "frontend agent"'],
])('names a conflicting edit of "%s"', (line, edit, message) => {
  expect(() => withHoldRules(earlier.replace(line, edit))).toThrow(message);
});

it('changes nothing in a new file, whose HAProxy would have to reload', () => {
  const text = haproxyConfig(machine);
  expect(withClientsRule(machine, text)).toBe(text);
  expect(withClientCertificate(text, machine.layout)).toBe(text);
  expect(withHoldRules(text)).toBe(text);
});
