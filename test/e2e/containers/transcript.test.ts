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

  it('puts earlier output into a command', () => {
    expect(fill('second <token>', { token: 'a.b' })).toBe('second a.b');
    expect(() => fill('second <token>', {})).toThrow('no earlier output has shown <token>');
  });
});
