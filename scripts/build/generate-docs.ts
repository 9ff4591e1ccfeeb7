/** Writes what is generated below docs/ and deploy/. Tests keep it up to date. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { metricsMarkdown } from '../../src/api/metrics/documentation.ts';
import {
  configurationMarkdown,
  configurationSchemaText,
} from '../../src/config/schema/documentation.ts';
import { rulesMarkdown } from '../../src/core/documentation.ts';
import { HAPROXY_FILES } from './haproxy-files.ts';
import { versionsMarkdown } from './versions-page.ts';

const DOCUMENTS = {
  'docs/reference/rules.md': rulesMarkdown,
  'docs/reference/configuration.md': configurationMarkdown,
  'docs/configuration.schema.json': configurationSchemaText,
  'docs/reference/metrics.md': metricsMarkdown,
  'docs/reference/versions.md': versionsMarkdown,
  ...HAPROXY_FILES,
};

for (const [name, text] of Object.entries(DOCUMENTS)) {
  writeFileSync(join(import.meta.dirname, '../..', name), text());
  console.log(`${name} is written`);
}
