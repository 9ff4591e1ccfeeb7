/** What the text of a query reveals. SQL is not parsed, so every doubt counts as "may commit". */

const NEVER_COMMITS = /^\s*(?:begin|start|rollback|abort)\b[^;]*(?:;\s*)?$/i;
const ENDING_WORD = /\b(?:commit|end|rollback|abort|prepare)\b/i;
const SINGLE_STATEMENT = /^[\s(]*([a-z]+)\b[^;]*(?:;\s*)?$/i;

/**
 * Outside a transaction block even a SELECT can commit, through a function. Inside one, CALL and DO
 * cannot; a query must end the block first. `text` is undefined for a statement executed by name.
 */
export function mayCommit(text: string | undefined, inTransaction: boolean): boolean {
  if (typeof text !== 'string') return true;
  if (NEVER_COMMITS.test(text)) return false;
  return !inTransaction || endsTransaction(text);
}

export function endsTransaction(text: string | undefined): boolean {
  return text === undefined || ENDING_WORD.test(SINGLE_STATEMENT.exec(text)?.[1] ?? text);
}

export function isRollback(text: string | undefined): boolean {
  return /^\s*(?:rollback|abort)\b/i.test(text ?? '');
}

export function hidesWarnings(text: string | undefined): boolean {
  return /client_min_messages\W+(?:to\W+)?(?:error|fatal|panic|\$\d)/i.test(text ?? '');
}
