/** The Rolldown configuration of the dashboard: one script, one style sheet, the static files and the manual. */
import { readdirSync, readFileSync } from 'node:fs';
import { notices } from './build.notices.mjs';
import { renderManual } from './manual.ts';

const SOURCE = 'src/dashboard';
const STYLES = [
  'node_modules/uplot/dist/uPlot.min.css',
  ...['base', 'layout', 'health', 'topology', 'panels', 'manual'].map(
    (name) => `${SOURCE}/styles/${name}.css`,
  ),
];

const assets = {
  name: 'assets',
  generateBundle() {
    const emit = (fileName, source) => this.emitFile({ type: 'asset', fileName, source });
    emit('app.css', STYLES.map((file) => readFileSync(file, 'utf8')).join('\n'));
    for (const file of readdirSync(`${SOURCE}/static`))
      emit(file, readFileSync(`${SOURCE}/static/${file}`));
    for (const [file, html] of renderManual('.')) emit(file, html);
  },
};

export default {
  input: { app: `${SOURCE}/main.tsx` },
  platform: 'browser',
  // The Docker build has no tsconfig.json to extend.
  tsconfig: false,
  transform: { target: 'es2023', jsx: { runtime: 'automatic', importSource: 'preact' } },
  plugins: [assets, notices],
  // Rendering the manual is most of this build, which is no reason for a warning.
  checks: { bundlerTimings: false },
  output: { dir: `${process.env.BUILD_FOLDER}/dashboard`, format: 'esm', minify: true },
};
