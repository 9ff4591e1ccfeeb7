/** A Rolldown plugin that writes the licences of a bundle's libraries beside it, as BUNDLE.LICENSES.txt. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const PACKAGE_FOLDER = /^\/(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/;

function noticeOf(folder) {
  const read = (file) => readFileSync(join(folder, file), 'utf8').trim();
  const { name, version, license = 'see below' } = JSON.parse(read('package.json'));
  const files = (pattern) => readdirSync(folder).filter((file) => pattern.test(file));
  const texts = files(/^(licen[cs]e|copying|notice)\b/i).map(read);
  // Some packages have their licence only at the end of the README.
  if (texts.length === 0)
    texts.push(
      ...files(/^readme/i).flatMap((file) => read(file).match(/^#+ licen[cs]e.*/ims) ?? []),
    );
  return [`==== ${name} ${version} (${license})`, ...texts].join('\n\n');
}

export const notices = {
  name: 'notices',
  generateBundle(_options, bundle) {
    for (const chunk of Object.values(bundle)) {
      if (chunk.type !== 'chunk') continue;
      const folders = new Set(chunk.moduleIds.flatMap((id) => id.match(PACKAGE_FOLDER) ?? []));
      this.emitFile({
        type: 'asset',
        fileName: `${chunk.fileName}.LICENSES.txt`,
        source: `${[...folders].map(noticeOf).sort().join('\n\n')}\n`,
      });
    }
  },
};
