import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { storeReaderOf } from '../../../src/ctl/machines/adopt/store-readers.ts';

it('reads the configurations of vip-manager and confd', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'readers-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const vip = async (text: string, ...more: string[]) => {
    await writeFile(join(folder, 'vip.yml'), text);
    return await storeReaderOf('vip-manager', [
      'vip-manager',
      `--config=${folder}/vip.yml`,
      ...more,
    ]);
  };
  expect(await vip('dcs-type: "patroni" # or etcd')).toBeNull();
  expect(await vip('dcs-type: etcd', '--dcs-type', 'patroni')).toBeNull();
  expect(await vip('# dcs-type: patroni\ndcs-type: etcd')).toEqual({
    program: 'vip-manager',
    apiUrlIn: [],
  });

  const confd = () =>
    storeReaderOf('confd', ['confd', '-config-file', `${folder}/none`, '-confdir', folder]);
  expect(await confd()).toMatchObject({ unread: expect.stringContaining('ENOENT') });
  await mkdir(join(folder, 'templates'));
  await writeFile(join(folder, 'templates/a.tmpl'), '{{$member.api_url}}');
  await writeFile(join(folder, 'templates/b.tmpl'), '{{$member.conn_url}} check port 8008');
  expect(await confd()).toEqual({ program: 'confd', apiUrlIn: [join(folder, 'templates/a.tmpl')] });
});
