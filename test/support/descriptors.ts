/** The open files of another process, which may close one between the listing and the read. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

function readEach(folder: string, read: (path: string) => string): string[] {
  return readdirSync(folder).flatMap((name) => {
    try {
      return [read(`${folder}/${name}`)];
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    }
  });
}

export const openFiles = (pid: number | undefined): string[] =>
  readEach(`/proc/${pid}/fd`, (path) => readlinkSync(path));

export const descriptorInfos = (pid: number): string[] =>
  readEach(`/proc/${pid}/fdinfo`, (path) => readFileSync(path, 'utf8'));
