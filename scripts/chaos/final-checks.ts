/** The checks at the end of a run. */
import { isDeepStrictEqual } from 'node:util';
import { flushArchiver, untilNothingIsKeptAside } from '../../test/support/lab/archive.ts';
import { SafetyViolation } from '../../test/support/lab/failures.ts';
import type { Node } from '../../test/support/lab/index.ts';
import { isSynchronous } from './modes.ts';
import { TABLE } from './rows.ts';
import { scan } from './scan.ts';
import type { Scene } from './scene.ts';

const ROWS = `SELECT count(*)::int AS count, md5(string_agg(t::text, ',' ORDER BY writer, id)) FROM ${TABLE} t`;

/** Stops the clients. @throws SafetyViolation */
export async function checkEnd(scene: Scene, say: (text: string) => void): Promise<void> {
  await scene.stopClients();
  const leader = await scene.cluster.healthy(scene.deadlineMs);
  if (isSynchronous(scene.mode)) await checkAllRows(scene, leader);
  if (scene.runsTenure) await compareMembers(leader, say);
  if (scene.archive === null) return;
  // The first base backup and the archive give the leader's rows (rule S12).
  const expected = await leader.query<{ count: number }>(ROWS);
  await flushArchiver(leader);
  await untilNothingIsKeptAside(scene.cluster.nodes);
  const restored = await scene.archive.restore(ROWS);
  if (!isDeepStrictEqual(restored, expected))
    throw new SafetyViolation(
      'bad restore',
      `the restored backup does not have the acknowledged rows: ${JSON.stringify(restored)}; ${leader.name} has ${JSON.stringify(expected)}`,
    );
  say(
    `restored the first base backup from the archive: the same ${expected[0]?.count} rows as on ${leader.name}`,
  );
}

/** A standby can differ from its primary without any client noticing, until it is promoted. */
async function compareMembers(leader: Node, say: (text: string) => void): Promise<void> {
  const { passed, output } = await scan(leader);
  if (!passed) throw new Error(`the members are not three sound and equal copies:\n${output}`);
  say(output);
}

/** A round checks only its own rows, and a later one might lose them. */
async function checkAllRows({ allIds }: Scene, leader: Node): Promise<void> {
  const sql = `SELECT unnest($2::bigint[]) AS id EXCEPT SELECT id FROM ${TABLE} WHERE writer = $1 ORDER BY id`;
  for (const [writer, ids] of allIds) {
    const lost = await leader.query<{ id: string }>(sql, [writer, ids]);
    if (lost.length > 0)
      throw new SafetyViolation(
        'lost commit',
        `${leader.name} lacks ${lost.length} acknowledged rows of writer ${writer}, starting with row ${lost[0]?.id}`,
      );
  }
}
