import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import type { Finding } from '../../src/protocol/health.ts';
import { CHECKOUT, waitFor, withLab } from '../support/lab/index.ts';
import { run } from '../support/lab/run.ts';

it('the demo has no finding about its settings, and no failed write when it is interrupted', () =>
  withLab(async (lab) => {
    const command = [process.execPath, join(CHECKOUT, 'scripts/demo/main.ts')];
    const env = { TMPDIR: lab.folder };
    const demo = await lab.spawn(command, { name: 'demo', cwd: lab.folder, env });
    lab.onClose(async () => void (await demo.end('SIGINT', 30_000)));
    const [, url, folder] = await waitFor('the demo to be up', 90_000, (seen) => {
      seen(demo.tail());
      return /Dashboard: (\S+)\/ui.*included: (\S+)/s.exec(readFileSync(demo.log, 'utf8')) ?? false;
    });
    const shown = await waitFor('the health checks', 60_000, async () => {
      const { health } = (await (await fetch(`${url}/api/db/status`)).json()) as ClusterStatus;
      return health?.checkedAt ? health : undefined;
    });
    expect(shown).toMatchObject({ level: 'unknown', pending: 'first-checks' });
    const doctor = ['-c', `${folder}/n1/config.yml`, 'doctor', '-f', 'json'];
    const found = JSON.parse(await run([join(CHECKOUT, 'bin/tenurectl'), ...doctor])) as {
      findings: Finding[];
    };
    // Like a cluster of init without a repository, it has no backups. The others depend on the host.
    const others = [...shown.findings, ...found.findings].filter(
      ({ id }) => !/^(backup\.not-configured|etcd\.slow|disk\.)/.test(id),
    );
    expect(others).toEqual([]);
    expect(found.findings.map(({ id }) => id)).toContain('backup.not-configured');
    await demo.end('SIGINT', 30_000);
    const summaries = readFileSync(demo.log, 'utf8').match(/\d+ failed;/g);
    expect(summaries).toEqual(['0 failed;']);
  }));
