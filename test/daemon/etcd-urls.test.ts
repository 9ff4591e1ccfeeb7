import { expect, test, vi } from 'vitest';
import { EtcdUrls } from '../../src/daemon/etcd-urls.ts';
import { ManualClock } from '../store/manual-clock.ts';

test('new etcd hosts are tried until they answer, with one warning', async () => {
  const clock = new ManualClock();
  const levels: string[] = [];
  const tried: string[] = [];
  const urls = new EtcdUrls(['a'], {
    clock,
    log: (level) => levels.push(level),
    use: async (wanted) => tried.push(wanted.join()) === 3,
  });
  urls.want(['a']);
  urls.want(['a', 'b']);
  await vi.waitFor(() => {
    clock.advance(5000);
    expect(levels).toEqual(['warning', 'info']);
  });
  expect(tried).toEqual(['a,b', 'a,b', 'a,b']);
});
