/** Questions on real streams: a person, a script that pipes its answers, and nobody at all. */
import { PassThrough, Writable } from 'node:stream';
import { expect, it } from 'vitest';
import { StreamTerminal } from '../../src/procedures/terminal.ts';

function scene(typed: string): { terminal: StreamTerminal; shown: () => string } {
  const [input, output] = [new PassThrough(), new PassThrough()];
  input.end(typed);
  const terminal = new StreamTerminal({ input, output, errors: new PassThrough() });
  return { terminal, shown: () => String(output.read(output.readableLength) ?? '') };
}

it('asks again until there is an answer, and takes the one in brackets for none', async () => {
  const { terminal, shown } = scene('\nn2\n\nmaybe\nYes\n\n');
  expect(await terminal.ask('Candidate')).toBe('n2');
  expect(await terminal.ask('Primary', 'n1')).toBe('n1');
  expect(await terminal.confirm('Sure?')).toBe(true);
  expect(await terminal.confirm('Sure?')).toBe(false);
  expect(shown()).toBe(
    'Candidate: Candidate: Primary [n1]: Sure? [y/N]: Error: invalid input\nSure? [y/N]: Sure? [y/N]: ',
  );
});

it('ends when nobody answers', async () => {
  await expect(scene('').terminal.confirm('Sure?')).rejects.toThrow('Aborted: end of input');
});

it('goes on when nobody reads any more, but asks nothing that nobody can see', async () => {
  const broken = Object.assign(new Error('broken pipe'), { code: 'EPIPE' });
  const closed = (): Writable => new Writable({ write: (_part, _encoding, done) => done(broken) });
  const input = new PassThrough();
  input.end('y\n');
  const terminal = new StreamTerminal({ input, output: closed(), errors: closed() });
  for (const text of ['Success: restart on member n2', 'Success: restart on member n3']) {
    terminal.say(text);
    terminal.warn(text);
    await new Promise(setImmediate);
  }
  expect(await terminal.lost()).toBe(broken);
  await expect(terminal.confirm('Sure?')).rejects.toThrow('cannot write the prompt');
  expect(await scene('').terminal.lost()).toBeNull();
});

it('reads all of standard input', async () => {
  expect(await scene('ttl: 30\nloop_wait: 10\n').terminal.input()).toBe('ttl: 30\nloop_wait: 10\n');
});
