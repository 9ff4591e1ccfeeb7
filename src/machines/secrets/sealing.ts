/** Encrypts the secrets with AES-256-GCM, under a key that is derived from a CA's private key. */
import {
  createCipheriv,
  createDecipheriv,
  createPrivateKey,
  hkdfSync,
  randomBytes,
} from 'node:crypto';
import * as z from 'zod';
import { parseJson } from '../../core/model/input-limits.ts';
import { type Secrets, secretsSchema } from './secrets.ts';

const CIPHER = 'aes-256-gcm';
const sealedSchema = z.object({
  keyId: z.string(),
  nonce: z.string(),
  tag: z.string(),
  data: z.string(),
});

/** The private number is used, because one key has several encodings. */
function derive(caKey: string, purpose: string, bytes: number): Buffer {
  const { d } = createPrivateKey(caKey).export({ format: 'jwk' });
  if (d === undefined) throw new Error("the CA's key is not a private key");
  return Buffer.from(hkdfSync('sha256', d, '', `tenure secrets ${purpose}`, bytes));
}

export const keyIdOf = (caKey: string): string => derive(caKey, 'id', 8).toString('hex');

/** Undefined: the text is not a sealed value. */
export function sealingKeyId(text: string): string | undefined {
  return sealedSchema.safeParse(parseJson(text)).data?.keyId;
}

export function seal(secrets: Secrets, caKey: string): string {
  const nonce = randomBytes(12);
  const cipher = createCipheriv(CIPHER, derive(caKey, 'key', 32), nonce);
  const data = Buffer.concat([cipher.update(JSON.stringify(secrets)), cipher.final()]);
  return JSON.stringify({
    keyId: keyIdOf(caKey),
    nonce: nonce.toString('base64'),
    tag: cipher.getAuthTag().toString('base64'),
    data: data.toString('base64'),
  });
}

/** Null: the text is damaged, or was not sealed with this key. */
export function unseal(text: string, caKey: string): Secrets | null {
  const key = derive(caKey, 'key', 32);
  try {
    const { nonce, tag, data } = sealedSchema.parse(parseJson(text));
    const decipher = createDecipheriv(CIPHER, key, Buffer.from(nonce, 'base64'), {
      authTagLength: 16,
    });
    decipher.setAuthTag(Buffer.from(tag, 'base64'));
    const plain = Buffer.concat([decipher.update(data, 'base64'), decipher.final()]);
    return secretsSchema.parse(JSON.parse(plain.toString()));
  } catch {
    return null;
  }
}
