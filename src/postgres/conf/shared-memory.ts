/** Whether this machine has room for PostgreSQL's shared memory. */
import { readFile } from 'node:fs/promises';
import { totalmem } from 'node:os';

const MB = 2 ** 20;
const UNIT_KB: Readonly<Record<string, number>> = { MB: 1024, GB: MB };

export interface Memory {
  /** What the machine, or its container, can allocate. */
  readonly bytes: number;
  /** Includes the pages in use, because a restart of the server frees its own. */
  readonly hugeBytes: number;
}

/** @param hugePageSize the value of `huge_page_size` */
export async function readMemory(hugePageSize: string | null): Promise<Memory> {
  const read = (path: string): Promise<string> => readFile(path, 'latin1').catch(() => '');
  const info = await read('/proc/meminfo');
  const kB = (name: string): number =>
    Number(new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(info)?.[1] ?? 0);
  const [, size = '0', unit = ''] = /^(\d+)\s*(\w*)$/.exec(hugePageSize ?? '') ?? [];
  const pageKb = Number(size) * (UNIT_KB[unit] ?? 1) || kB('Hugepagesize');
  const pages = async (name: string): Promise<number> =>
    Number(await read(`/sys/kernel/mm/hugepages/hugepages-${pageKb}kB/${name}`));
  const strict = Number(await read('/proc/sys/vm/overcommit_memory')) === 2;
  const limits = [totalmem(), process.constrainedMemory(), strict ? kB('CommitLimit') * 1024 : 0];
  return {
    bytes: Math.min(...limits.filter((limit) => limit > 0)),
    hugeBytes:
      ((await pages('nr_hugepages')) + (await pages('nr_overcommit_hugepages'))) * pageKb * 1024,
  };
}

/** @param hugePages the value of `huge_pages` */
export function memoryProblem(
  needed: number,
  hugePages: string | null,
  { bytes, hugeBytes }: Memory,
): string | null {
  const needs = `shared_buffers and the other settings need ${Math.ceil(needed / MB)} MB of shared memory`;
  if (needed <= hugeBytes && !/^(off|false|no|0)$/i.test(hugePages ?? '')) return null;
  if (/^(on|true|yes|1)$/i.test(hugePages ?? ''))
    return `${needs}, huge_pages is on, and the machine has ${Math.floor(hugeBytes / MB)} MB of huge pages; raise vm.nr_hugepages`;
  return needed < bytes ? null : `${needs}, and the machine has ${Math.floor(bytes / MB)} MB`;
}
