/**
 * npm hoists Tenure's Node.js package into an application's node_modules and links it as .bin/node, where it would
 * replace the application's own Node.js in every npm script. This removes the link; bin/tenure does not need it.
 */
import { readFileSync, readlinkSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';

const runtime = `node-linux-${process.arch}`;

function unlinkRuntime(application) {
  const link = join(application, 'node_modules/.bin/node');
  if (readlinkSync(link) === `../${runtime}/bin/node` && !declaresRuntime(application))
    unlinkSync(link);
}

function declaresRuntime(application) {
  try {
    return readFileSync(join(application, 'package.json'), 'utf8').includes(`"${runtime}"`);
  } catch {
    // In an empty folder, npm writes package.json after the install scripts have run.
    return false;
  }
}

const here = process.cwd();
for (const { index } of here.matchAll(/\/node_modules\//g)) {
  try {
    unlinkRuntime(here.slice(0, index + 1));
  } catch (error) {
    // There is no such link.
    if (error.code !== 'ENOENT' && error.code !== 'EINVAL') throw error;
  }
}
