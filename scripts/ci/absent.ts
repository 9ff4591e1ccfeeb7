/** absent.ts FOLDER: prints, as a list of `Skip`, the test files that none of the reports in FOLDER has. */
import { globSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Job, ROTATED_FILES } from '../../test/support/rotation.ts';
import type { Skip } from '../../test/support/skips.ts';
import { hasCommonPart, readPlan, whyLeftOut } from './state.ts';

const [folder = ''] = process.argv.slice(2);
const plan = readPlan(folder);

function read(name: string): string {
  try {
    return readFileSync(join(folder, name), 'utf8');
  } catch {
    return '';
  }
}

/** The folder also holds logs. The tests may have run in a copy of the checkout. */
function filesIn(report: string): string[] {
  try {
    const { testResults } = JSON.parse(read(report)) as { testResults: { name: string }[] };
    return testResults.map(({ name }) => name.slice(name.lastIndexOf('/test/') + 1));
  } catch {
    return [];
  }
}

function reasonFor(file: string): string | null {
  const obstacle = read('containers.unavailable').trim();
  if (file.endsWith('.kubernetes.test.ts')) return 'only npm run test:kubernetes runs it';
  if (file.endsWith('.release.test.ts')) return 'only npm run test:release runs it';
  if (file.endsWith('.container.test.ts') && obstacle) return `Docker cannot run here: ${obstacle}`;
  const has = ({ files }: Job): boolean => files.includes(file);
  const isDue = ROTATED_FILES.includes(file) ? plan.started.some(has) : hasCommonPart(plan);
  return isDue ? null : whyLeftOut(plan, plan.waiting.find(has));
}

const ran = new Set(readdirSync(folder).flatMap(filesIn));
const absent: Skip[] = globSync('test/**/*.{test,spec}.*', { exclude: ['**/node_modules'] })
  .filter((file) => !ran.has(file))
  .sort()
  .map((file) => ({ file, test: 'the whole file', reason: reasonFor(file) }));
process.stdout.write(JSON.stringify(absent));
