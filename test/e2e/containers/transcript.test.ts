import { describe, expect, it } from 'vitest';
import { fill, match, stepsUnder } from './transcript.ts';

const PAGE = `# Title

## One

\`\`\`console
db1$ first \\
  --more
started in … s
…
token:   <token>
db2$ second <token>
\`\`\`

### Two

\`\`\`console
db3$ third
\`\`\`
`;

describe('a transcript', () => {
  const steps = stepsUnder(PAGE, 'One');

  it('has the commands of one section', () => {
    expect(steps.map(({ machine, command }) => [machine, command])).toEqual([
      ['db1', 'first \\\n  --more'],
      ['db2', 'second <token>'],
    ]);
    expect(() => stepsUnder(PAGE, 'Three')).toThrow('no commands under "Three"');
  });

  it.each([
    ['started in 3 s\ntoken: a.b', { token: 'a.b' }],
    ['started in 3 s\n\nmore\nlines\n token: c', { token: 'c' }],
    ['failed in 3 s\ntoken: c', undefined],
    ['warning\nstarted in 3 s\ntoken: c', undefined],
    ['started in 3 s\ntoken: c\nwarning', undefined],
    ['', undefined],
  ])('compares the output %j', (output, values) => {
    expect(steps.map((step) => match(step, output))).toEqual([values, {}]);
  });

  it.each([
    ['WAL to 0/3000060 on timeline 1', 'WAL to 1A/F000000 on timeline 12', true],
    ['WAL to 0/3000060 on timeline 1', 'WAL to unknown on timeline 1', false],
    ['until 2026-03-01 14:05:09 UTC', 'until 2027-01-04 16:00:00.123 UTC', true],
    ['backup 20260301-010000F (7.5 MB)', 'backup 20270104-160000F_20270104-160100I (2 GB)', true],
    ['12 commits in 0.4 s, … <id>', '1 commit in 2 min, see a', true],
    ['12 commits', '0 commits', false],
    ['0 errors', '1 errors', false],
  ])('takes the values in %j as examples for %j', (shown, output, matches) => {
    const step = { machine: 'db1', command: 'first', output: [shown] };
    expect(match(step, output) !== undefined).toBe(matches);
  });

  it('puts earlier output into a command', () => {
    expect(fill('second <token>', { token: 'a.b' })).toBe('second a.b');
    expect(() => fill('second <token>', {})).toThrow('no earlier output has shown <token>');
  });
});
