/** npm run bench:upgrade: the write outage of a major upgrade in place, at several sizes. */
import { loadavg } from 'node:os';
import { parseArgs } from 'node:util';
import { DEADLINE_MS, until } from '../../test/ctl/maintenance/site.ts';
import {
  NEW,
  OLD,
  startUpgradable,
  succeeds,
  UPGRADE,
} from '../../test/ctl/maintenance/upgrade/site.ts';
import { Lab, query, SteadyWriter } from '../../test/support/lab/index.ts';
import { runScript } from '../../test/support/lab/script.ts';
import { table } from '../lib/table.ts';

const USAGE = 'usage: npm run bench:upgrade -- [--mb SIZE,SIZE]';
const ROWS_PER_MB = 3400;

async function measure(lab: Lab, mb: number): Promise<string[]> {
  const cluster = await startUpgradable(lab);
  const primary = await cluster.waitForPrimary();
  await query(
    { port: primary.postgresPort, statementMs: 1_800_000 },
    `CREATE TABLE filled AS SELECT g AS id, repeat(md5(g::text), 8) AS note FROM generate_series(1, ${mb * ROWS_PER_MB}) g;
     ALTER TABLE filled ADD PRIMARY KEY (id)`,
  );
  await until('a switchover', () => primary.switchOver(DEADLINE_MS).then(() => true));
  const leader = await cluster.healthy(DEADLINE_MS);
  await until('the checks to pass', () => succeeds(lab, leader, ...UPGRADE, '--dry-run'));
  const writer = await SteadyWriter.start({
    port: cluster.pgbouncer.port,
    pooled: true,
    everyMs: 20,
  });
  const [began, load] = [performance.now(), Number(loadavg()[0])];
  await succeeds(lab, leader, ...UPGRADE);
  const ended = performance.now();
  await writer.stop();
  const client = await leader.connect();
  const lost = await writer.missing(client).finally(() => client.end());
  const seconds = [writer.longestGap(began, ended).ms, ended - began].map((ms) =>
    (ms / 1000).toFixed(1),
  );
  return [
    String(mb),
    ...seconds,
    String(writer.unknown.length),
    String(lost.length),
    load.toFixed(1),
  ];
}

await runScript(async () => {
  const { values } = parseArgs({
    options: { mb: { type: 'string', default: '100,1000' }, help: { type: 'boolean' } },
  });
  if (values.help || !/^[1-9]\d*(,[1-9]\d*)*$/.test(values.mb)) {
    console.log(USAGE);
    return values.help ? 0 : 2;
  }
  if (NEW <= OLD) throw new Error(`set TENURE_LAB_NEWER_BIN_DIR to a PostgreSQL newer than ${OLD}`);
  const rows = [['MB', 'outage s', 'command s', 'failed statements', 'lost rows', 'load']];
  for (const mb of values.mb.split(',').map(Number)) {
    console.log(`Upgrading ${mb} MB from ${OLD} to ${NEW}`);
    const lab = Lab.open();
    rows.push(await measure(lab, mb).finally(() => lab.close()));
  }
  console.log(`\n${table(rows, [0, 1, 2, 3, 4, 5]).join('\n')}`);
  return rows.slice(1).every((row) => row[4] === '0') ? 0 : 1;
});
