/** Serves the dashboard's files and the manual, which `npm run build` writes to dist/dashboard. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import pLimit from 'p-limit';
import { packageFile } from '../../base/assets.ts';
import { type Reply, reply } from '../operator.ts';
import type { ReadRoute } from '../route.ts';
import { builtPageName } from './page-names.ts';

const CONTENT_SECURITY_POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self' data:",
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

const PAGE_PATH = /^[\w/-]{1,200}\.md$/;
const MOST_WAITING_PAGES = 20;

type ReadAsset = (file: string) => Promise<string>;

/** Starts from the launcher: a search for dist/ itself could leave a checkout that is not built. */
async function readBuilt(file: string): Promise<string> {
  const launcher = packageFile('bin/tenure');
  if (launcher === null) throw new Error('bin/tenure is missing');
  return readFile(join(launcher, '../../dist/dashboard', file), 'utf8');
}

function unreadable(file: string, { code, message }: NodeJS.ErrnoException): Reply {
  return reply(
    503,
    `cannot read dist/dashboard/${file} (${code ?? message}); run 'npm run build' or reinstall Tenure`,
  );
}

function assetRoute(
  { path, file, type, what }: (typeof ASSETS)[number],
  read: ReadAsset,
): ReadRoute {
  const headers = { ...HEADERS, 'content-type': `${type}; charset=utf-8` };
  // Requests share one read, so viewers cannot exhaust the thread pool while a disk hangs.
  let loaded: Promise<Reply> | undefined;
  const forget = (error: NodeJS.ErrnoException): Reply => {
    loaded = undefined;
    return unreadable(file, error);
  };
  return {
    kind: 'read',
    path,
    summary: `Get the dashboard's ${what}`,
    handle: (): Promise<Reply> => {
      loaded ??= read(file).then((body) => ({ status: 200, body, headers }), forget);
      return loaded;
    },
    responses: { 200: [`The ${what}.`, type], 503: 'The dashboard is not built.' },
  };
}

/** A page is read for each request and not kept, so that reading the manual does not make the daemon grow. */
function manualRoute(read: ReadAsset): ReadRoute {
  const headers = { ...HEADERS, 'content-type': 'text/html; charset=utf-8' };
  const missing = reply(
    404,
    'the manual has no such page; its contents are at /ui/manual/docs/README.md',
  );
  // One read at a time, so that readers cannot exhaust the thread pool while a disk hangs.
  const inTurn = pLimit(1);
  return {
    kind: 'read',
    path: '/ui/manual',
    subpaths: true,
    summary: 'Get a page of the manual, such as /ui/manual/docs/README.md',
    handle: ({ subpath = '' }): Reply | Promise<Reply> => {
      if (!PAGE_PATH.test(subpath)) return missing;
      if (inTurn.pendingCount >= MOST_WAITING_PAGES)
        return reply(503, 'too many requests are waiting for the manual; try another member');
      const file = builtPageName(subpath);
      return inTurn(read, file).then(
        (body) => ({ status: 200, body, headers }),
        (error: NodeJS.ErrnoException) =>
          error.code === 'ENOENT' ? missing : unreadable(file, error),
      );
    },
    responses: {
      200: ['The page.', 'text/html'],
      404: 'There is no such page.',
      503: 'The page cannot be read now.',
    },
  };
}

export function dashboardRoutes(read: ReadAsset = readBuilt): ReadRoute[] {
  return [
    ...ASSETS.map((asset) => assetRoute(asset, read)),
    manualRoute(read),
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
