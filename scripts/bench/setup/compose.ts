/** Times the write outage through HAProxy when the primary of docker-compose.yml loses its power. */
import { loadavg } from 'node:os';
import { parseArgs } from 'node:util';
import { Composed } from '../../../test/e2e/containers/composed.ts';
import { SteadyWriter } from '../../../test/support/lab/index.ts';
import { table } from '../../lib/table.ts';

/** About ten seconds of writing, in which the daemons finish their first cycles. */
const ROWS_BEFORE = 1500;
const TARGET_MS = 2500;

async function measure(cluster: Composed, writer: SteadyWriter): Promise<number> {
  const primary = await cluster.whole();
  await writer.acknowledges(ROWS_BEFORE, 120_000);
  const cut = performance.now();
  // The network goes first, because a machine without power closes no connection.
  await cluster.cut(primary);
  await cluster.kill(primary);
  await writer.acknowledges(200, 120_000);
  const outageMs = writer.longestGap(cut).ms;
  await cluster.join(primary);
  await cluster.start(primary);
  return outageMs;
}

const { values } = parseArgs({ options: { rounds: { type: 'string', default: '3' } } });
if (!/^[1-9]\d*$/.test(values.rounds)) {
  console.error('usage: node scripts/bench/setup/compose.ts [--rounds N]');
  process.exit(2);
}
const rows = [['outage, s', `at most ${TARGET_MS / 1000} s`, 'load average']];
const cluster = await Composed.up();
let writer: SteadyWriter | undefined;
try {
  const host = await cluster.address('haproxy');
  writer = await SteadyWriter.start({ host, port: 5000, password: cluster.secret('superuser') });
  for (let round = 0; round < Number(values.rounds); round += 1) {
    const ms = await measure(cluster, writer);
    const row = [
      (ms / 1000).toFixed(2),
      ms <= TARGET_MS ? 'yes' : 'no',
      (loadavg()[0] ?? 0).toFixed(1),
    ];
    console.error(row.join('  '));
    rows.push(row);
  }
  await writer.stop();
  const client = await cluster.connect(await cluster.primary());
  const lost = await writer.missing(client).finally(() => client.end());
  if (lost.length > 0) throw new Error(`acknowledged rows were lost: ${lost.join(', ')}`);
} finally {
  await writer?.stop();
  await cluster.down();
}
console.log(table(rows, [0, 2]).join('\n'));
