/**
 * npm run overload: pgbench on a machine with twice as much to do as it has processors. The primary must keep its role,
 * and a standby that leaves /sync must return.
 */
import { cpus } from 'node:os';
import { INITIAL_SETTINGS } from '../../../src/machines/daemon/config.ts';
import type { LabProcess, Node } from '../../../test/support/lab/index.ts';
import { run } from '../../../test/support/lab/run.ts';
import { flag, number, parseOptions, wholeNumber } from '../../lib/options.ts';
import { clusterOptions, settingsOf, UNLIMITED_TAKEOVERS } from '../../lib/settings.ts';
import { table } from '../../lib/table.ts';
import { PGBENCH_ENV as env, pgbench } from '../pgbench.ts';
import { DRIVER_OPTIONS, type Preset } from '../preset.ts';
import { sum } from '../report.ts';
import { watchVoters } from '../voters.ts';

const MINUTE_MS = 60_000;

export function overload(args: readonly string[]): Preset {
  const options = parseOptions('npm run overload --', args, {
    minutes: number('duration (default 5)'),
    seed: wholeNumber('seed of the load (default 1)'),
    burners: wholeNumber('the same as --busy (default: two for each processor)'),
    loaded: flag('start no busy processes: the machine is already loaded'),
    asynchronous: flag('replicate asynchronously, so that only the lease decides'),
    takeover: flag('use the settings of tenurectl init, which is the default'),
    rate: number('pgbench transactions per second (default: unlimited)'),
    ...clusterOptions(INITIAL_SETTINGS.ttl),
    ...DRIVER_OPTIONS,
  });
  const { minutes = 5, seed = 1, asynchronous, rate, daemon, ttl = INITIAL_SETTINGS.ttl } = options;
  const busy = options.loaded ? 0 : (options.burners ?? options.busy ?? 2 * cpus().length);
  const load = `-c 8 -j 2 -T 86400 -n --random-seed=${seed}${rate ? ` -R ${rate}` : ''}`;
  return {
    title: `overload, ttl ${ttl}`,
    label: 'overload',
    options: { ...options, busy },
    setup: {
      mode: asynchronous ? 'asynchronous' : 'quorum',
      cluster: {
        dcs: settingsOf(options, UNLIMITED_TAKEOVERS),
        ...(daemon && { daemon: daemon.split(' ') }),
      },
      deadlineMs: 180_000,
    },
    async prepare(scene) {
      const { address, postgresPort } = await scene.primary();
      await run(pgbench(address, postgresPort, '-i -q -s 5'), { env, deadlineMs: 120_000 });
    },
    async *cases({ lab, cluster }) {
      const checkVoters = !asynchronous && watchVoters(lab, cluster);
      let running: LabProcess | undefined;
      const prepare = async (primary: Node): Promise<void> => {
        if (running?.isAlive()) return;
        const where = { name: 'pgbench', cwd: lab.path('pgbench'), env };
        running = await lab.spawn(pgbench(primary.address, primary.postgresPort, load), where);
      };
      for (let minute = 0; minute < minutes; minute += 1) {
        const lasts = Math.min(1, minutes - minute) * MINUTE_MS;
        yield { title: 'overload', kind: 'none', lasts, prepare, expects: ['no demotion'] };
      }
      if (checkVoters) console.log(await checkVoters());
    },
    fields: (rounds) => ({ ttl, minutes: (rounds.at(-1)?.durationMs ?? 0) / MINUTE_MS }),
    summary(rounds) {
      const counts = ['demotions', 'fenceShots', 'leaderChanges', 'takeovers'] as const;
      const row = [ttl, minutes, ...counts.map((field) => sum(rounds, field))].map(String);
      const head = ['ttl', 'minutes', 'demotions', 'fencing events', 'leader changes', 'takeovers'];
      return table([head, row], [0, 1, 2, 3, 4, 5]);
    },
  };
}
