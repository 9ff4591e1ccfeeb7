import { expect, it, vi } from 'vitest';
import { dashboardRoutes } from '../../src/api/dashboard/routes.ts';

function pageRoute(read: (file: string) => Promise<string>) {
  const route = dashboardRoutes(read).find(({ path }) => path === '/ui');
  return () => route?.handle(undefined as never, {});
}

function manualRoute(read: (file: string) => Promise<string>) {
  const route = dashboardRoutes(read).find(({ path }) => path === '/ui/manual');
  return (subpath?: string) => route?.handle({ subpath } as never, {});
}

it('keeps no page of the manual in memory', async () => {
  const read = vi.fn(async () => 'page');
  const get = manualRoute(read);
  for (const _ of [1, 2]) expect(await get('docs/a-b.md')).toMatchObject({ body: 'page' });
  expect(read.mock.calls.flat()).toEqual(Array(2).fill('manual.docs.a-b.md.html'));
});

it.each([undefined, '../agent.js', 'docs/../../a.md', 'a\0.md', `${'a'.repeat(300)}.md`])(
  'reads no file for a path that is no page (%#)',
  async (subpath) => {
    const read = vi.fn(async () => 'page');
    expect(await manualRoute(read)(subpath)).toMatchObject({ status: 404 });
    expect(read).not.toHaveBeenCalled();
  },
);

it('tells a missing page from one that cannot be read', async () => {
  const failing = (code: string) => manualRoute(() => Promise.reject({ code }))('docs/a.md');
  expect(await failing('ENOENT')).toMatchObject({ status: 404 });
  expect(await failing('EIO')).toMatchObject({ status: 503, body: expect.stringContaining('EIO') });
});

it('occupies one thread and a bounded queue while the disk hangs', async () => {
  const read = vi.fn(() => new Promise<string>(() => undefined));
  const get = manualRoute(read);
  const answers = Array.from({ length: 30 }, (_, index) => get(`docs/${index}.md`));
  expect(await answers.at(-1)).toMatchObject({ status: 503 });
  expect(read).toHaveBeenCalledTimes(1);
});

it('reads a file on its first request only', async () => {
  const read = vi.fn(async () => 'page');
  const get = pageRoute(read);
  expect(read).not.toHaveBeenCalled();
  expect(await Promise.all([get(), get()])).toMatchObject([{ body: 'page' }, { body: 'page' }]);
  expect(read.mock.calls).toEqual([['index.html']]);
});

it('says how to build a missing dashboard, and serves it once it is built', async () => {
  const get = pageRoute(vi.fn(async () => 'page').mockRejectedValueOnce({ code: 'ENOENT' }));
  expect(await get()).toEqual({
    status: 503,
    body: "cannot read dist/dashboard/index.html (ENOENT); run 'npm run build' or reinstall Tenure",
  });
  expect(await get()).toMatchObject({ status: 200 });
});
