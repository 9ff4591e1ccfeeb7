import { expect, it } from 'vitest';
import { openScreen } from '../../scripts/demo/screen.ts';

it('the demo says how to end it on a terminal of 80 by 24', () => {
  const written: string[] = [];
  const out = { isTTY: true, columns: 80, rows: 24, write: (text: string) => written.push(text) };
  openScreen(out as unknown as NodeJS.WriteStream).show([...Array(30).fill('line'), 'Ctrl-C'], '');
  expect(written.join('').split('\n').slice(22)).toEqual(['Ctrl-C', '']);
});
