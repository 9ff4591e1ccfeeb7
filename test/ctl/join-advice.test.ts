import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { joinAdvice } from '../../src/ctl/machines/join-tokens.ts';

it('prints a join that gives the token to sudo as input, and not as an argument', () => {
  const token = `tenure1.${'a'.repeat(64)}.${'b'.repeat(32)}`;
  const issued = { token, id: '', uses: 2, expires: '', host: '10.0.0.11', options: ['--adopt'] };
  const line = joinAdvice(issued).split('\n').at(-1);
  const sudo = 'sudo() { echo "arguments: $*"; echo "input: $(cat)"; }';
  expect(execFileSync('sh', ['-c', `${sudo}; ${line}`], { encoding: 'utf8', input: '' })).toBe(
    `arguments: tenurectl join 10.0.0.11 --token-file - --adopt\ninput: ${token}\n`,
  );
});
