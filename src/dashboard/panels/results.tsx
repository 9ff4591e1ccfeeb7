import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { ago, dateTime } from '../model/format.ts';
import {
  type Answer,
  isInStatus,
  type Notice,
  noticesOf,
  RESULT_MARKS,
  shownMs,
} from '../model/notices.ts';
import { storage } from '../storage.ts';
import { Badge } from '../widgets/indicators.tsx';
import { Panel } from '../widgets/panel.tsx';

const STORAGE_KEY = `tenure-dismissed:${location.pathname}`;

function Result({ result, text, endedAt, now }: Omit<Notice, 'id'> & { now: string }): VNode {
  return (
    <p class="result">
      <Badge {...RESULT_MARKS[result]} /> {text}{' '}
      {/* A screen reader must not announce the age every second. */}
      {endedAt !== null && (
        <time class="note neutral" dateTime={endedAt} title={dateTime(endedAt)} aria-live="off">
          {ago(endedAt, now)}
        </time>
      )}
    </p>
  );
}

interface Props {
  readonly status: ClusterStatus;
  readonly answer: Answer | null;
  readonly dropAnswer: () => void;
}

/** The running actions and the latest results. They are part of the page's flow, so they cover nothing. */
export function Notices({ status, answer, dropAnswer }: Props): VNode {
  const store = storage('sessionStorage');
  const region = useRef<HTMLDivElement>(null);
  const [dismissed, setDismissed] = useState(store?.getItem(STORAGE_KEY)?.split('\n') ?? []);
  const current = noticesOf(status);
  const dismiss = (id: string): void => {
    const ids = [...dismissed.filter((one) => current.some((notice) => notice.id === one)), id];
    store?.setItem(STORAGE_KEY, ids.join('\n'));
    setDismissed(ids);
  };
  useEffect(() => {
    if (answer === null) return;
    // The buttons of the members are at the other end of the page.
    region.current?.scrollIntoView({ block: 'nearest' });
    const timer = setTimeout(dropAnswer, shownMs(answer.result));
    return () => clearTimeout(timer);
  }, [answer]);
  const banner = (notice: Notice, onDismiss: () => void): VNode => (
    <div key={notice.id} class={`banner ${RESULT_MARKS[notice.result].tone}`}>
      <Result {...notice} now={status.collectedAt} />
      <button type="button" class="quiet" onClick={onDismiss}>
        Dismiss
      </button>
    </div>
  );
  return (
    <div ref={region} class="outcome" role="status" aria-label="Outcome">
      {answer !== null &&
        !isInStatus(answer, status) &&
        banner({ ...answer, id: 'answer', endedAt: null }, dropAnswer)}
      {current
        .filter(({ id }) => !dismissed.includes(id))
        .map((notice) => banner(notice, () => dismiss(notice.id)))}
    </div>
  );
}

export function RecentActions({ status }: { status: ClusterStatus }): VNode | null {
  if (status.actions === undefined) return null;
  return (
    <Panel title="Recent actions" width="full" aside="The latest of each kind, for a day">
      <ol class="entries">
        {status.actions.map((action) => (
          <li key={`${action.kind} ${action.member}`}>
            <Result {...action} now={status.collectedAt} />
          </li>
        ))}
      </ol>
    </Panel>
  );
}
