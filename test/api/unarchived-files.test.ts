import { expect, it } from 'vitest';
import { patroniBody } from '../../src/api/patroni.ts';
import { Measures } from '../../src/base/measures.ts';
import { replica } from './snapshots.ts';

it('/patroni counts the WAL files that the daemon still has to archive', () => {
  const measures = new Measures(undefined, () => ({ pending: 2, failed: 0 }));
  expect(patroniBody(replica({ measures })).tenure).toMatchObject({ unarchived_files: 2 });
  expect(patroniBody(replica()).tenure).not.toHaveProperty('unarchived_files');
});
