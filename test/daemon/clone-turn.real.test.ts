/** Two standbys diverge together, and their replica method deletes the old data before it copies. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { logged, logMark, pair, replicates, tellOnFailure } from '../e2e/daemon/watching.ts';
import { binDir, Cluster, guarantee, Lab, waitFor } from '../support/lab/index.ts';

let lab: Lab;
let cluster: Cluster;
beforeAll(async () => {
  lab = Lab.open();
  const postgresql = { use_pg_rewind: false, remove_data_directory_on_diverged_timelines: true };
  cluster = await Cluster.start(lab, { nodes: 3, haproxy: false, dcs: { ttl: 20, postgresql } });
}, 120_000);
afterAll(() => lab.close());

it('two members give up their copies one at a time', { timeout: 240_000 }, async () => {
  tellOnFailure(cluster.nodes);
  const { primary } = await pair(cluster);
  const standbys = cluster.nodes.filter((node) => node !== primary);
  const [command, gate] = [join(lab.folder, 'gated'), join(lab.folder, 'gate')];
  const script = `#!/bin/sh
until [ -e ${gate} ]; do sleep 0.1; done
exec ${binDir()}/pg_basebackup --checkpoint=fast --pgdata="\${3#*=}" --dbname="\${4#*=}"
`;
  writeFileSync(command, script, { mode: 0o755 });
  for (const node of standbys) {
    await node.kill();
    await node.query('SELECT pg_promote()');
    await node.killPostgres();
    node.configure({ postgresql: { create_replica_methods: ['gated'], gated: { command } } });
  }
  const marks = standbys.map((node) => ({ node, mark: logMark(node) }));
  await Promise.all(standbys.map((node) => node.start()));
  const said = (text: string) => marks.filter(({ mark }) => mark.since().includes(text));
  await waitFor('one clone to begin, and the other to wait or begin', 90_000, () => {
    const begun = said('creating the replica with gated');
    return begun.length > 0 && new Set([...begun, ...said('is cloned first')]).size === 2;
  });
  const hasCopy = standbys.filter(({ dataDir }) => existsSync(join(dataDir, 'global/pg_control')));
  await guarantee('lost commit', () => expect(hasCopy).toHaveLength(1));
  writeFileSync(gate, '');
  for (const { node, mark } of marks) await logged(node, mark, /replica has been created/, 90_000);
  for (const node of standbys) await replicates(await cluster.healthy(), node);
});
