/** The entry point of the reader, a child of the daemon that reads and hashes pages. Its argument is the data directory. */
import { messageOf } from '../../base/errors.ts';
import { calls } from './calls.ts';
import type { Question, Reply } from './messages.ts';

async function answer({ id, call, request }: Question): Promise<Reply> {
  try {
    return { id, value: await calls[call](request as never) };
  } catch (error) {
    return { id, error: messageOf(error) };
  }
}

process.on('message', (question: Question) => {
  void answer(question).then((reply) => process.send?.(reply, undefined, {}, () => undefined));
});
process.on('disconnect', () => process.exit());
