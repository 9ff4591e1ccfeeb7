/** What a change of the primary has lost, as far as that is known. Pure. */
import { commitsText } from '../base/discarded-text.ts';
import type { FailoverRecord } from './failover-record.ts';

export interface Loss extends NonNullable<FailoverRecord['loss']> {
  /** For a cell of a table. */
  readonly brief: string;
}

/** Lost bytes alone prove no lost commit, because a shutdown checkpoint or an aborted transaction takes WAL too. */
export function lossOf({ from, to, bytesLost, bytesLostExact, discarded }: FailoverRecord): Loss {
  if (discarded && discarded.commits > 0) {
    const brief = `${discarded.complete ? '' : 'at least '}${commitsText(discarded.commits)}`;
    const text = `${discarded.member} had ${brief} that ${to ?? 'the new primary'} lacks.`;
    return { state: 'commits', brief, text };
  }
  if (discarded?.complete || (bytesLostExact && bytesLost === 0))
    return { state: 'none', brief: 'none', text: 'No commit was lost.' };
  const former = from ?? 'the former primary';
  if (!bytesLost) {
    const text = `Whether commits were lost is not known, because ${former} has not reported the end of its WAL.`;
    return { state: 'unknown', brief: 'unknown', text };
  }
  const brief = `${bytesLostExact ? '' : 'at least '}${bytesLost} bytes of WAL`;
  const text = `The failover left behind ${brief}, and ${former} has not counted the commits in it.`;
  return { state: 'unknown', brief, text };
}
