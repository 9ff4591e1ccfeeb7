/** The unified diff that `edit-config` shows, for texts of a few hundred lines. */

const CONTEXT = 3;

interface Edit {
  readonly sign: ' ' | '-' | '+';
  readonly line: string;
}

/** One line each, without headers for files; [] when they are the same. */
export function difference(before: string, after: string): readonly string[] {
  const edits = editsOf(before.trimEnd().split('\n'), after.trimEnd().split('\n'));
  const changed = edits.flatMap(({ sign }, index) => (sign === ' ' ? [] : [index]));
  const [first] = changed;
  if (first === undefined) return [];
  const hunks = [{ from: first, to: first }];
  for (const index of changed) {
    const last = hunks.at(-1) as { from: number; to: number };
    if (index - last.to <= 2 * CONTEXT + 1) last.to = index;
    else hunks.push({ from: index, to: index });
  }
  return [
    '--- ',
    '+++ ',
    ...hunks.flatMap(({ from, to }) =>
      hunk(edits, Math.max(0, from - CONTEXT), Math.min(edits.length, to + CONTEXT + 1)),
    ),
  ];
}

function hunk(edits: readonly Edit[], from: number, to: number): readonly string[] {
  const shown = edits.slice(from, to);
  const range = (other: Edit['sign']): string => {
    const count = (some: readonly Edit[]): number =>
      some.filter(({ sign }) => sign !== other).length;
    const length = count(shown);
    const start = count(edits.slice(0, from)) + (length === 0 ? 0 : 1);
    return length === 1 ? String(start) : `${start},${length}`;
  };
  return [
    `@@ -${range('+')} +${range('-')} @@`,
    ...shown.map(({ sign, line }) => `${sign}${line}`),
  ];
}

/** By the longest common subsequence. */
function editsOf(before: readonly string[], after: readonly string[]): readonly Edit[] {
  // common[i][j]: how much the rest from line i and the rest from line j have in common.
  const common = Array.from({ length: before.length + 1 }, () =>
    new Array<number>(after.length + 1).fill(0),
  );
  const at = (i: number, j: number): number => common[i]?.[j] ?? 0;
  for (let i = before.length - 1; i >= 0; i -= 1) {
    for (let j = after.length - 1; j >= 0; j -= 1) {
      const same = before[i] === after[j];
      const row = common[i] as number[];
      row[j] = same ? at(i + 1, j + 1) + 1 : Math.max(at(i + 1, j), at(i, j + 1));
    }
  }
  const edits: Edit[] = [];
  let [i, j] = [0, 0];
  while (i < before.length || j < after.length) {
    const [old, fresh] = [before[i], after[j]];
    if (old !== undefined && old === fresh) {
      edits.push({ sign: ' ', line: old });
      i += 1;
      j += 1;
    } else if (old !== undefined && (fresh === undefined || at(i + 1, j) >= at(i, j + 1))) {
      edits.push({ sign: '-', line: old });
      i += 1;
    } else {
      edits.push({ sign: '+', line: fresh as string });
      j += 1;
    }
  }
  return edits;
}
