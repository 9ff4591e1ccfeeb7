/** The reason that a request gives for a failed write to etcd. */
import { messageOf } from '../../base/errors.ts';
import { WRITE_UNCONFIRMED } from '../../protocol/problem-texts.ts';

export function writeFailure(error: unknown): string {
  const isUnknown = error instanceof Error && Reflect.get(error, 'mayHaveHappened') === true;
  return isUnknown ? `${messageOf(error)}; ${WRITE_UNCONFIRMED}` : messageOf(error);
}
