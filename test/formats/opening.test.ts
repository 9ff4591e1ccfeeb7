/** The product's own readers open every file and key that a release stored, and lose nothing of them. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { decodeTokens } from '../../src/api/http/tokens.ts';
import { stanzaRecord, stateSchema } from '../../src/backup/state.ts';
import { clock } from '../../src/base/clock.ts';
import { RecordFile } from '../../src/base/record-file.ts';
import { effectiveSettings } from '../../src/config/effective.ts';
import { lastGood } from '../../src/config/last-good.ts';
import { loadConfig } from '../../src/config/load.ts';
import { readJournal } from '../../src/ctl/machines/setup/backups/journal.ts';
import { isFinished } from '../../src/ctl/machines/setup/progress.ts';
import { parseRestriction } from '../../src/daemon/client-networks.ts';
import { FindingsFile } from '../../src/daemon/health/findings-file.ts';
import { recordSchema as libraryRecord } from '../../src/daemon/indexes/libraries.ts';
import { decodeLocalCopy } from '../../src/ha/failovers/codec.ts';
import { readEtcdFile, readPosition } from '../../src/machines/etcd/data-directory.ts';
import { type Layout, layoutOf } from '../../src/machines/layout.ts';
import { keptKeysSchema } from '../../src/machines/recovery/kept-keys.ts';
import { registrySchema } from '../../src/machines/registry.ts';
import { readLocalSecrets } from '../../src/machines/secrets/files.ts';
import { unseal } from '../../src/machines/secrets/sealing.ts';
import { readMachine, readPasswords } from '../../src/machines/settings.ts';
import { daemonRecord } from '../../src/machines/system/processes.ts';
import { EtcdMembersFile } from '../../src/state/etcd-members.ts';
import { NodeStateFile } from '../../src/state/node-state.ts';
import { keysOf } from '../../src/store/codec/keys.ts';
import { decodeView } from '../../src/store/codec/view.ts';
import {
  ADDRESS,
  editAsOperator,
  filesOf,
  install,
  keysIn,
  RELEASES,
  SCOPE,
  STATE_DIR,
  storedValue,
  WITH_MACHINES,
} from './fixtures.ts';

/** Returns what the product makes of a file, in the file's own shape. */
type Reader = (text: string, layout: Layout, stateDir: string) => unknown;

const failOnWarning = (text: string): never => expect.unreachable(text);

async function nodeState(stateDir: string): Promise<NodeStateFile> {
  const state = new NodeStateFile(stateDir, failOnWarning, clock, 'db1');
  await state.load();
  return state;
}

/** By the file's name. */
const READERS: Readonly<Record<string, Reader>> = {
  'machine.yml': (_text, layout) => readMachine(layout),
  'passwords.yml': (_text, layout) => readPasswords(layout),
  'etcd.yml': async (_text, layout) => (await readEtcdFile(layout)).settings,
  'main.yml': (_text, layout) => loadConfig(layout.tenure, {}).tree,
  'secrets.json': (_text, layout) => readLocalSecrets(layout),
  'etcd-keys.json': (text) => keptKeysSchema.parse(JSON.parse(text)),
  'etcd-position.json': (_text, layout) => readPosition(layout),
  'init.json': (_text, layout) => readJournal(layout),
  'setup.json': async (_text, layout) => ({
    finished: await isFinished(await readMachine(layout), false),
  }),
  'daemon.json': (_text, layout) => daemonRecord(layout),
  'last-good.json': (text, layout) => ({
    source: JSON.parse(text).source,
    ...lastGood(layout.tenure, {}),
  }),
  'client-networks.json': (text) => parseRestriction(text),
  'failovers.json': (text) => decodeLocalCopy(text),
  'libraries.json': (text) => libraryRecord.parse(JSON.parse(text)),
  'tokens.json': (text) => ({ tokens: decodeTokens(text) }),
  'stanzas.json': (text) => stanzaRecord.array().parse(JSON.parse(text)),
  'findings.json': (_text, _layout, stateDir) => new FindingsFile(stateDir, failOnWarning).load(),
  'node.record': async (_text, _layout, stateDir) => (await nodeState(stateDir)).node,
  'sync.record': async (_text, _layout, stateDir) => (await nodeState(stateDir)).sync.last,
  'slots.json': async (_text, _layout, stateDir) => {
    const unknown = { known: false, why: 'not started' };
    const seen = { cluster: unknown, postgres: { sql: unknown } } as never;
    return (await nodeState(stateDir)).slots.track(seen, []);
  },
  'etcd.json': async (text, _layout, stateDir) => {
    const file = new EtcdMembersFile(join(stateDir, 'etcd.json'));
    await file.load();
    const { named } = JSON.parse(text);
    return { named, ...file.savedFor(named) };
  },
};

/** The files in Tenure's own formats. The others are those of other programs, which running.real.test.ts starts, or plain text. */
const OWN_FORMAT = /(?<!patroni\.dynamic)\.(json|yml|record)$/;

describe.each(RELEASES)('what %s stored', (release) => {
  const layout = layoutOf(mkdtempSync(join(tmpdir(), 'tenure-formats-')));
  const stateDir = join(layout.root, STATE_DIR);
  const stored = (name: string) => JSON.parse(storedValue(release, name) || 'null');
  beforeAll(async () => {
    await install(release, layout);
    editAsOperator(release, layout);
  });
  afterAll(() => rmSync(layout.root, { recursive: true }));

  it.each(filesOf(release).filter((path) => OWN_FORMAT.test(path)))('has %s', async (path) => {
    const file = join(layout.root, path);
    const text = path.endsWith('.record')
      ? await new RecordFile(file).read()
      : readFileSync(file, 'utf8');
    const reader = READERS[basename(path)] ?? expect.unreachable(`add a reader for ${path}`);
    const content = parse(text ?? '', { version: '1.1' });
    expect(await reader(text ?? '', layout, stateDir)).toMatchObject(content);
  });

  it("has the cluster's keys", () => {
    const kvs = keysIn(release).map(({ key, value, revision, leased }) => ({
      ...{ key, value, createRevision: revision, modRevision: revision },
      leaseId: leased ? '1' : null,
    }));
    const view = decodeView(keysOf('/service', SCOPE), 100, kvs);
    expect(view).toMatchObject({
      problems: [],
      initialize: { systemIdentifier: storedValue(release, 'initialize') },
      config: { kind: 'valid', values: stored('config') },
      leader: { name: 'db1' },
      elected: { name: 'db1', leaseId: stored('tenure/elected').lease },
      members: [{ name: 'db1', role: 'primary', state: 'running', timeline: 2 }],
      status: { optime: stored('status').optime },
      ...(stored('sync') && { sync: { leader: 'db1', standbys: [] } }),
      ...(stored('tenure/floor') && { floor: { floorLsn: stored('tenure/floor').floor_lsn } }),
      ...(stored('tenure/silences') && { silences: stored('tenure/silences') }),
      ...(stored('tenure/expected') && { expected: stored('tenure/expected') }),
    });
    expect(JSON.stringify(view.history)).toContain(String(stored('history')[0][1]));

    const { config, warnings } = loadConfig(layout.tenure, {});
    const effective = effectiveSettings(config, stored('config'), { allMembersRunTenure: true });
    expect([...warnings, ...effective.warnings]).toEqual([]);
    expect(effective.server.parameters).toMatchObject({
      lock_timeout: '7s',
      random_page_cost: '1.1',
    });
    expect(effective.settings.permanentSlots).toEqual(['archiver']);
  });

  if (WITH_MACHINES.includes(release))
    it("has the machine's keys and credentials", async () => {
      expect(registrySchema.parse(stored('tenure/machines'))).toMatchObject(
        stored('tenure/machines'),
      );
      expect(stateSchema.parse(stored('tenure/backup'))).toMatchObject(stored('tenure/backup'));
      expect(decodeTokens(storedValue(release, 'tenure/tokens'))).toEqual(
        stored('tenure/tokens').tokens,
      );
      const secrets = unseal(
        storedValue(release, 'tenure/secrets'),
        readFileSync(layout.caKey, 'utf8'),
      );
      expect(secrets ?? []).toEqual(await readLocalSecrets(layout));
      const certificate = new X509Certificate(readFileSync(layout.cert));
      expect(certificate.checkPrivateKey(createPrivateKey(readFileSync(layout.key)))).toBe(true);
      expect(certificate.checkIP(ADDRESS)).toBe(ADDRESS);
    });
});
