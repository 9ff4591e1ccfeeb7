import { expect, it } from 'vitest';
import { Scene } from '../scene.ts';

it.each([
  [['postgresql://u:hunter2@h/db', 'demo'], 'expected one source'],
  [['demo', 'postgresql://u:a', 'hunter2@h/db'], 'expected one source'],
  [['mysql://u:hunter2@h/db'], 'must be a postgresql:// URL'],
  [['host=h password=hunter2'], 'must be a postgresql:// URL'],
  [['a.sqlite', '--method', 'logical'], 'only to a PostgreSQL source'],
  [['postgresql://h/db', '--owner', 'app'], 'only to an SQLite source'],
  [['postgresql://h/db', '--lower-case-names'], 'only to an SQLite source'],
  [['a.sqlite', '--exclude-role', 'app'], 'only to a PostgreSQL source'],
  [['a.sqlite', '--rollback'], 'only to a PostgreSQL source'],
  [['postgresql://h/db', '--reversible'], 'only with --method logical'],
  [['--finish'], "needs the source's URL, or --dbname"],
  [[], 'must be a postgresql:// URL'],
  [['a.sqlite', '--truncate'], 'only with --data-only'],
  [['a.sqlite', '--data-only', '--owner', 'app'], 'keep their owners'],
])('import refuses %j without repeating it', async (args, message) => {
  const running = (await Scene.of()).run('import', ...args);
  await expect(running).rejects.toThrow(message);
  await expect(running).rejects.not.toThrow('hunter2');
});
