/** JSON as Patroni's REST API writes it (C-3.1). */

/**
 * Puts a space after each colon and comma. Load balancer scripts search for `"role": "primary"`, and would otherwise
 * remove the service address from a healthy primary.
 */
export function jsonText(content: unknown): string {
  // JSON escapes line breaks inside strings, so these replacements affect only the layout.
  return JSON.stringify(content, null, 1).replaceAll(/,\n */g, ', ').replaceAll(/\n */g, '');
}
