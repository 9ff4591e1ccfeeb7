/** Compares a password with a role's `rolpassword`, which costs no login and so leaves no refusal in the server's log. */
import { createHmac, hash, pbkdf2 } from 'node:crypto';
import { promisify } from 'node:util';

/** PostgreSQL's default is 4096. More would occupy a thread of libuv's pool for too long. */
const MOST_ITERATIONS = 100_000;

/** Null: it cannot be told. */
export async function matchesVerifier(
  role: string,
  password: string,
  verifier: string | null,
): Promise<boolean | null> {
  if (verifier === null) return false;
  if (verifier.startsWith('md5')) return verifier === `md5${hash('md5', password + role)}`;
  const [, iterations, salt = '', storedKey] =
    /^SCRAM-SHA-256\$(\d+):([^$]+)\$([^:]+):/.exec(verifier) ?? [];
  if (!(Number(iterations) <= MOST_ITERATIONS)) return null;
  const salted = await promisify(pbkdf2)(
    password,
    Buffer.from(salt, 'base64'),
    Number(iterations),
    32,
    'sha256',
  );
  const clientKey = createHmac('sha256', salted).update('Client Key').digest();
  if (hash('sha256', clientKey, 'base64') === storedKey) return true;
  // PostgreSQL normalizes other characters with SASLprep first.
  return /^[ -~]*$/.test(password) ? false : null;
}
