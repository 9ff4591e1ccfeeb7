/** Builds the .tar.gz in memory, because the disk may be the fault. */
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { pack } from 'tar-stream';

/** Names come from etcd and from other machines, so none may lead out of the archive's folder. */
export function safeName(name: string): string {
  return name.replace(/^\.|[^\w.@-]/g, '_').slice(0, 70) || '_';
}

/** @param files by their paths */
export async function tarGzip(files: ReadonlyMap<string, string>, mtime: Date): Promise<Buffer> {
  const archive = pack();
  for (const [path, text] of files)
    archive.entry({ name: path.split('/').map(safeName).join('/'), mode: 0o600, mtime }, text);
  archive.finalize();
  return gzipSync(await buffer(archive));
}
