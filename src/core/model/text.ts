/**
 * Converts any value to text, and an object to JSON. `String` throws for an object with a key named `toString`, which
 * `/config` may contain.
 */
export function textOf(value: unknown): string {
  return typeof value === 'object' && value !== null ? JSON.stringify(value) : String(value);
}
