import { expect, it } from 'vitest';
import { matchesVerifier } from '../../../src/postgres/sql/verifier.ts';

/** The example of RFC 7677, whose password is "pencil". */
const SCRAM =
  'SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=';

it.each([
  ['pencil', SCRAM, true],
  ['pen', SCRAM, false],
  ['péncil', SCRAM, null],
  ['pencil', SCRAM.replace('4096', '4096000'), null],
  ['postgres', 'md53175bce1d3201d16594cebf9d7eb3f9d', true],
  ['pencil', 'md53175bce1d3201d16594cebf9d7eb3f9d', false],
  ['pencil', null, false],
])('compares %s with %s', async (password, verifier, expected) => {
  expect(await matchesVerifier('postgres', password, verifier)).toBe(expected);
});
