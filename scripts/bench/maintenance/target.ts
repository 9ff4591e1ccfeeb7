/** Three nodes on loopback with the sample's settings: the cost of replacing a member's data, at several sizes. */
import { backUp, RESTORE, startWithBackups } from '../../../test/ctl/maintenance/restore/site.ts';
import { DEADLINE_MS, until } from '../../../test/ctl/maintenance/site.ts';
import {
  NEW,
  OLD,
  startUpgradable,
  succeeds,
  UPGRADE,
} from '../../../test/ctl/maintenance/upgrade/site.ts';
import {
  type Cluster,
  type Lab,
  type Node,
  SteadyWriter,
} from '../../../test/support/lab/index.ts';
import { lostRows, timeOutage } from '../outage.ts';
import { figure, type Row } from '../rows.ts';
import type { Target } from '../target.ts';
import { fill, type SizeTurn } from './data.ts';
import { reinit } from './reinit.ts';
import { restoreCopy } from './restore-copy.ts';
import { secondCopy } from './second-copy.ts';

interface Ready {
  readonly command: readonly string[];
  /** Whether the procedure announces the loss of this row. */
  givesUp?(id: number): boolean;
}

interface Procedure {
  start(lab: Lab): Promise<Cluster>;
  prepare(lab: Lab, leader: Node, writer: SteadyWriter): Promise<Ready>;
}

/** After one switchover, while a client writes through PgBouncer. */
function underWriter(id: string, title: string, { start, prepare }: Procedure): Row<SizeTurn> {
  return {
    figures: {
      [id]: figure(`${title}: write outage`),
      [`${id}-command`]: figure('… the whole command'),
      [`${id}-failed`]: figure('… failed statements', ''),
    },
    measure: async ({ lab, subject }) => {
      const cluster = await start(lab);
      const primary = await cluster.waitForPrimary();
      await fill(primary, subject.mb);
      await until('a switchover', () => primary.switchOver(DEADLINE_MS).then(() => true));
      const leader = await cluster.healthy(DEADLINE_MS);
      const { port } = cluster.pgbouncer;
      const writer = await SteadyWriter.start({ port, pooled: true, everyMs: 20 });
      lab.onClose(() => writer.stop());
      const { command, givesUp } = await prepare(lab, leader, writer);
      const inject = (): Promise<string> => succeeds(lab, leader, ...command);
      const outage = await timeOutage(writer, { inject, rowsAfter: 0 });
      const lost = await lostRows(writer, await cluster.waitForPrimary());
      const values = {
        [id]: outage.seconds,
        [`${id}-command`]: outage.faultSeconds,
        [`${id}-failed`]: writer.unknown.length,
      };
      return { values, lost: lost.filter((row) => !givesUp?.(row)).length };
    },
  };
}

const upgrade = underWriter('upgrade', `upgrade from ${OLD} to ${NEW}`, {
  start: async (lab) => {
    if (NEW > OLD) return startUpgradable(lab);
    throw new Error(`set TENURE_LAB_NEWER_BIN_DIR to a PostgreSQL newer than ${OLD}`);
  },
  prepare: async (lab, leader) => {
    await until('the checks to pass', () => succeeds(lab, leader, ...UPGRADE, '--dry-run'));
    return { command: UPGRADE };
  },
});

const restore = underWriter('restore', 'restore in place', {
  start: startWithBackups,
  prepare: async (lab, leader, { acknowledged }) => {
    await backUp(lab, leader);
    const lastKept = acknowledged.at(-1)?.id ?? 0;
    const [time] = await leader.query('SELECT now()::text');
    return {
      command: [...RESTORE, '--time', time?.now, '--force'],
      givesUp: (id) =>
        id > lastKept && acknowledged.find((row) => row.id === id)?.server === leader.postgresPort,
    };
  },
});

export const target: Target<SizeTurn> = {
  rows: [upgrade, secondCopy, restore, restoreCopy, reinit],
  async play(run, rows) {
    const sizes = run.options.mb.map((mb) => ({ label: `${mb} MB`, mb }));
    for (const row of rows) await run.repeatInLabs(row, sizes);
  },
};
