import { expect, it } from 'vitest';
import type { Tree } from '../../../src/base/objects.ts';
import { needsIdleArchive } from '../../../src/ctl/machines/adopt/way-back.ts';

it('discards WAL after a rollback only if Tenure alone has turned the archive on', () => {
  const known = (value: boolean) => ({ known: true, value }) as const;
  const member = { name: 'db1', problems: [], archives: known(true), hasFormerArchive: false };
  const stored = (parameters: Tree): Tree => ({ postgresql: { parameters } });
  expect(needsIdleArchive({}, [{ ...member, archives: known(false) }, member])).toBe(true);
  expect(needsIdleArchive(stored({ archive_mode: 'off', archive_command: '' }), [member])).toBe(
    true,
  );
  expect(needsIdleArchive({}, [{ ...member, archives: known(false) }])).toBe(false);
  expect(needsIdleArchive({}, [member, { ...member, hasFormerArchive: true }])).toBe(false);
  for (const former of [
    stored({ archive_command: 'cp %p /a' }),
    stored({ archive_mode: 'always' }),
    { postgresql: { parameters_primary: { archive_library: 'a' } } },
    { tenure: { backup: { repository: '/a' } } },
  ])
    expect(needsIdleArchive(former, [member]), JSON.stringify(former)).toBe(false);
});
