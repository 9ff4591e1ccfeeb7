/** Which names of keys, fields and options stand for a secret. */

const SECRET_ENDING =
  /(passw(or)?d|passphrase(_command)?|secrets?|token|credentials?|(^|[_.-])(pass|pwd|key|auth))$/i;
const SECRET_PART =
  /pass(word|wd|file|phrase)|secret|token|authorization|cookie|credential|apikey$/i;
/** A bare `key` is one of etcd, or the path of a TLS key. */
const HARMLESS = /^key$|(^|\.)(password_encryption|samplePasswords|secrets_dir|server_tokens)$/;

/** A pattern for the end of such a name inside a text, as in `PGPASSWORD=…`. */
export const SECRET_WORD =
  '(?:passw(?:or)?d|passphrase|secrets?|token|authorization|pwd|sshpass|[_-]pass|(?:[_-]|api)key(?:[_-]id)?)';

/** The sample configuration and the manual publish these passwords. */
export const isSamplePassword = (value: unknown): boolean =>
  typeof value === 'string' && value.startsWith('change-me');

/** For refusing or dropping a value. Only the end of the name counts, because `password_min_length` is no secret. */
export function isSecretName(name: string): boolean {
  return SECRET_ENDING.test(name);
}

/** For hiding a value in output, where a mistake costs little. */
export function mayBeSecretName(name: string): boolean {
  return !HARMLESS.test(name) && (isSecretName(name) || SECRET_PART.test(name));
}
