/** Builds the .tar.gz in memory, because the disk may be the fault. Pure. */
import { gzipSync } from 'node:zlib';

const BLOCK = 512;

/** Names come from etcd and from other machines, so none may lead out of the archive's folder. */
export function safeName(name: string): string {
  return name.replace(/^\.|[^\w.@-]/g, '_').slice(0, 70) || '_';
}

/** @param files by their paths */
export function tarGzip(files: ReadonlyMap<string, string>, time: Date): Buffer {
  const blocks = [...files].flatMap(([path, text]) => {
    const content = Buffer.from(text);
    const padding = Buffer.alloc((BLOCK - (content.length % BLOCK)) % BLOCK);
    return [header(path, content.length, time), content, padding];
  });
  return gzipSync(Buffer.concat([...blocks, Buffer.alloc(2 * BLOCK)]));
}

/** The POSIX ustar header of a regular file. */
function header(path: string, size: number, time: Date): Buffer {
  const names = path.split('/').map(safeName);
  const octal = (value: number, digits: number): string => value.toString(8).padStart(digits, '0');
  const block = Buffer.alloc(BLOCK);
  block.write(names.pop() ?? '', 0);
  const [mode, owner, seconds] = [octal(0o600, 7), octal(0, 7), Math.floor(time.getTime() / 1000)];
  // The checksum's own field counts as spaces, and the type 0 follows it.
  const fields = [mode, owner, owner, octal(size, 11), octal(seconds, 11), `${' '.repeat(8)}0`];
  block.write(fields.join('\0'), 100);
  block.write('ustar\u000000', 257);
  block.write(names.join('/'), 345, 155);
  const checksum = block.reduce((sum, byte) => sum + byte, 0);
  block.write(`${octal(checksum, 6)}\0`, 148);
  return block;
}
