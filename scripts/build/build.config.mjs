/**
 * How `npm run build` makes lib/agent.cjs, cli.cjs and machine.cjs in the folder of that build: one script each of
 * src/ and its libraries, as reading some hundred files is most of what a start takes. Names stay, so that a stack trace
 * says something.
 */
import { notices } from './build.notices.mjs';

/**
 * As it is handed to V8: a function, in ASCII. One character beyond that makes V8 keep all of it with two bytes for
 * each, and what is put around it at the start is another copy: 8 MB.
 */
const ready = {
  name: 'ready',
  generateBundle(_options, bundle) {
    for (const chunk of Object.values(bundle)) {
      if (chunk.type !== 'chunk') continue;
      const ascii = chunk.code.replace(
        /[^\0-\x7f]/g,
        (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`,
      );
      chunk.code = `(function (exports, require, module, __filename, __dirname) {${ascii}\n})`;
    }
  },
};

/** Fastify loads these only for route schemas and for `inject`. A script's whole text stays in memory. */
const UNUSED = [
  '@fastify/ajv-compiler',
  '@fastify/fast-json-stringify-compiler',
  'light-my-request',
];

const programs = ['agent', 'cli', 'machine'].map((program) => ({
  input: `src/${program}.ts`,
  plugins: [ready, notices],
  platform: 'node',
  external: UNUSED,
  output: {
    file: `${process.env.BUILD_FOLDER}/lib/${program}.cjs`,
    format: 'cjs',
    codeSplitting: false,
    minify: {
      compress: true,
      mangle: false,
      codegen: { removeWhitespace: true },
    },
  },
}));

/** The child process of a scan. It is small and uses no library, so Node.js runs it as it is. */
const scanReader = {
  input: 'src/scan/reader/main.ts',
  platform: 'node',
  output: { file: `${process.env.BUILD_FOLDER}/lib/scan-reader.cjs`, format: 'cjs' },
};

export default [...programs, scanReader];
