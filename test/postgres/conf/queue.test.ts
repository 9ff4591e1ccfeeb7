/** Configuration writes on a hung disk: the HA loop continues, and writes stay in order. */
import { expect, it } from 'vitest';
import { SerialQueue } from '../../../src/postgres/conf/queue.ts';
import { ManualClock } from '../../store/manual-clock.ts';

const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

function scene() {
  const clock = new ManualClock();
  const queue = new SerialQueue(clock);
  const written: string[] = [];
  const ends = new Map<string, () => void>();
  /** A write that completes when the test releases it. */
  const write = (what: string) => (): Promise<string> =>
    new Promise((resolve) => {
      ends.set(what, () => {
        written.push(what);
        resolve(what);
      });
    });
  return { clock, queue, written, write, end: (what: string) => ends.get(what)?.(), ends };
}

it('the caller times out, and a later write comes after the overdue one', async () => {
  const { clock, queue, written, write, end, ends } = scene();
  const first = queue.take('following n2', 5000, write('n2'));
  await settled();
  clock.advance(5001);
  await expect(first).rejects.toThrow('following n2: no answer in 5000 ms');
  const job = queue.next(write('n3'));
  await settled();
  expect([...ends.keys()], 'a job begins when the late one has ended').toEqual(['n2']);
  end('n2');
  await settled();
  end('n3');
  expect(await job).toBe('n3');
  expect(written).toEqual(['n2', 'n3']);
});

it('a write behind an overdue one fails at once and never starts', async () => {
  const { clock, queue, write, end, ends } = scene();
  const first = queue.take('following n2', 5000, write('n2'));
  await settled();
  clock.advance(5001);
  await expect(first).rejects.toThrow();
  await expect(queue.take('settings', 5000, write('settings'))).rejects.toThrow(
    'settings: an earlier operation (following n2) has not finished yet',
  );
  expect([...ends.keys()]).toEqual(['n2']);
  end('n2');
  await settled();
  const next = queue.take('settings', 5000, write('settings'));
  await settled();
  end('settings');
  expect(await next).toBe('settings');
});

it('a write that timed out in the queue never starts', async () => {
  const { clock, queue, write, end, ends } = scene();
  const job = queue.next(write('a start'));
  const given = queue.take('following n2', 5000, write('n2'));
  await settled();
  clock.advance(5001);
  await expect(given).rejects.toThrow('no answer');
  end('a start');
  await job;
  await settled();
  expect([...ends.keys()]).toEqual(['a start']);
  const next = queue.take('following n3', 5000, write('n3'));
  await settled();
  end('n3');
  expect(await next).toBe('n3');
});

it('a failed write rejects its caller and does not stop the queue', async () => {
  const { queue } = scene();
  const fail = async (): Promise<never> => {
    throw new Error('no space left on device');
  };
  await expect(queue.take('settings', 5000, fail)).rejects.toThrow('no space left');
  await expect(queue.next(fail)).rejects.toThrow('no space left');
  expect(await queue.take('settings', 5000, async () => 'written')).toBe('written');
});
