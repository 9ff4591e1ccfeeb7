/** Serves the dashboard's files, which `npm run build` writes to dist/dashboard. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { packageFile } from '../../base/assets.ts';
import { type Reply, reply } from '../operator.ts';
import type { ReadRoute } from '../route.ts';

const CONTENT_SECURITY_POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
].join('; ');

const HEADERS = {
  'content-security-policy': CONTENT_SECURITY_POLICY,
  'x-frame-options': 'DENY',
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'same-origin',
  'cache-control': 'no-cache',
} as const;

const ASSETS = [
  { path: '/ui', file: 'index.html', type: 'text/html', what: 'page' },
  { path: '/ui/app.js', file: 'app.js', type: 'text/javascript', what: 'script' },
  { path: '/ui/app.css', file: 'app.css', type: 'text/css', what: 'style sheet' },
  { path: '/ui/icon.svg', file: 'icon.svg', type: 'image/svg+xml', what: 'icon' },
] as const;

type ReadAsset = (file: string) => Promise<string>;

/** Starts from the launcher: a search for dist/ itself could leave a checkout that is not built. */
async function readBuilt(file: string): Promise<string> {
  const launcher = packageFile('bin/tenure');
  if (launcher === null) throw new Error('bin/tenure is missing');
  return readFile(join(launcher, '../../dist/dashboard', file), 'utf8');
}

function assetRoute(
  { path, file, type, what }: (typeof ASSETS)[number],
  read: ReadAsset,
): ReadRoute {
  const headers = { ...HEADERS, 'content-type': `${type}; charset=utf-8` };
  // Requests share one read, so viewers cannot exhaust the thread pool while a disk hangs.
  let loaded: Promise<Reply> | undefined;
  const unreadable = ({ code, message }: NodeJS.ErrnoException): Reply => {
    loaded = undefined;
    return reply(
      503,
      `cannot read dist/dashboard/${file} (${code ?? message}); run 'npm run build' or reinstall Tenure`,
    );
  };
  return {
    kind: 'read',
    path,
    summary: `Get the dashboard's ${what}`,
    handle: (): Promise<Reply> => {
      loaded ??= read(file).then((body) => ({ status: 200, body, headers }), unreadable);
      return loaded;
    },
    responses: { 200: [`The ${what}.`, type], 503: 'The dashboard is not built.' },
  };
}

export function dashboardRoutes(read: ReadAsset = readBuilt): ReadRoute[] {
  return [
    ...ASSETS.map((asset) => assetRoute(asset, read)),
    {
      kind: 'read',
      path: '/ui/',
      summary: 'Redirect to the dashboard',
      // Relative, like the page's own addresses, so that it works below a proxy's path prefix.
      handle: (): Reply => ({ status: 302, body: 'See /ui', headers: { location: '../ui' } }),
      responses: { 302: 'The dashboard is at /ui.' },
    },
  ];
}
