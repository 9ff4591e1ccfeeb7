/** suites.ts SHARE: prints a line for each rotated suite: `SUITE FILE...` if the share has it, otherwise `skip SUITE`. */
import { jobsOf } from '../../test/support/rotation.ts';

const jobs = Map.groupBy(jobsOf(process.argv[2] ?? ''), ({ suite }) => suite);
for (const suite of new Set(jobsOf('1/1').map((job) => job.suite))) {
  const files = jobs.get(suite)?.flatMap((job) => job.files);
  console.log((files ? [suite, ...files] : ['skip', suite]).join(' '));
}
