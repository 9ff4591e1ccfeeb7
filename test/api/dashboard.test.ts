import { expect, it, vi } from 'vitest';
import { dashboardRoutes } from '../../src/api/dashboard/routes.ts';

function pageRoute(read: (file: string) => Promise<string>) {
  const route = dashboardRoutes(read).find(({ path }) => path === '/ui');
  return () => route?.handle(undefined as never, {});
}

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
