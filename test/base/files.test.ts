import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { temporaryFolder } from '../../src/base/files.ts';

it('makes and deletes a temporary folder although the working directory is gone', async () => {
  using _cwd = vi.spyOn(process, 'cwd').mockImplementation(() => {
    throw new Error('ENOENT: uv_cwd');
  });
  const use = async (): Promise<string> => {
    await using folder = await temporaryFolder('tenure-');
    await writeFile(join(folder.path, 'file'), '');
    return folder.path;
  };
  expect(existsSync(await use())).toBe(false);
});
