/** PostgreSQL counts the errors of an apply worker, but has their text only in its log. */
import type { Connection } from '../connection.ts';

const TAIL_BYTES = 65_536;

/** A clause that quotes the last such error, if the subscriber has a log file that it can read. */
export async function applyFailure(copy: Connection): Promise<string> {
  const tail = `SELECT encode(pg_read_binary_file(file, greatest(size - ${TAIL_BYTES}, 0), ${TAIL_BYTES}, true), 'hex')
    FROM pg_current_logfile('stderr') file, pg_stat_file(file, true)`;
  const [hex = ''] = await copy.column(tail).catch(() => []);
  const errors = Buffer.from(hex, 'hex')
    .toString()
    .split(/\bERROR: {2}/)
    .slice(1);
  const error = errors.findLast((text) =>
    /CONTEXT: .*processing remote data|^logical replication/s.test(text),
  );
  const server = copy.endpoint.side === 'source' ? 'the source' : 'the leader';
  return error === undefined
    ? `${server}'s PostgreSQL log has the cause`
    : `${server} logged: ${error.split('\n')[0]}`;
}
