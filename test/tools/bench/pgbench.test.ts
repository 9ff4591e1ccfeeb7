import { expect, it } from 'vitest';
import { abortedClients } from '../../../scripts/bench/pgbench.ts';

it('counts each aborted pgbench client once', () => {
  const output = `pgbench: error: client 3 script 0 aborted in command 8 query 0: FATAL:  terminating connection
pgbench: error: client 12 aborted in command 4 (SQL) of script 0; perhaps the backend died while processing
pgbench: error: client 12 aborted while rolling back the transaction after an error
pgbench: error: Run was aborted; the above results are incomplete.`;
  expect(abortedClients(output)).toBe(2);
});
