/** pgbouncer-users.txt, the `auth_file`. */

/** PgBouncer ignores the rest of a line. */
const COPIED = ' ; copied by tenure-machine';
const ENTRY = /^\s*"((?:[^"]|"")*)"\s+"((?:[^"]|"")*)"/;
const MAX_LINE_BYTES = 900;

const NO_KEY = Buffer.alloc(32).toString('base64');
/** No password matches it. PgBouncer would keep a user that has left the file, with an empty password. */
const LOCKED = `SCRAM-SHA-256$4096:${NO_KEY}$${NO_KEY}:${NO_KEY}`;

const quoted = (text: string): string => `"${text.replaceAll('"', '""')}"`;

/** The password of each user. */
export function parseUsers(text: string): Map<string, string> {
  const entries = text.split('\n').flatMap((line): [string, string][] => {
    const [, name, password = ''] = ENTRY.exec(line)?.map((one) => one.replaceAll('""', '"')) ?? [];
    return name === undefined ? [] : [[name, password]];
  });
  return new Map(entries);
}

/** Replaces the copied entries. The operator's own lines stay, and take precedence. */
export function withRoles(text: string, secrets: ReadonlyMap<string, string>): string {
  const kept = text
    .trimEnd()
    .split('\n')
    .filter((line) => !line.endsWith(COPIED));
  const own = parseUsers(kept.join('\n'));
  const copied = [...new Set([...parseUsers(text).keys(), ...secrets.keys()])]
    .filter((name) => !own.has(name))
    .sort()
    .map((name) => `${quoted(name)} ${quoted(secrets.get(name) ?? LOCKED)}${COPIED}`)
    // PgBouncer stops reading the file at a line that it cannot parse.
    .filter((line) => !/[\r\n]/.test(line) && Buffer.byteLength(line) < MAX_LINE_BYTES);
  return `${[...kept, ...copied].join('\n')}\n`;
}

export function withPassword(text: string, user: string, password: string): string {
  return text.replace(/^.+/gm, (line) =>
    parseUsers(line).has(user) ? `${quoted(user)} ${quoted(password)}` : line,
  );
}
