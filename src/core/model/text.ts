/**
 * The text of a value that somebody else wrote, whatever it is: an object as its JSON.
 * `String` throws for an object that has a key `toString`, and such a key may stand in `/config`.
 */
export function textOf(value: unknown): string {
  return typeof value === 'object' && value !== null ? JSON.stringify(value) : String(value);
}
