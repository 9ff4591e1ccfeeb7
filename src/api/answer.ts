/** The interface between the pure views and the HTTP server. */
import type { Snapshot } from '../status/status.ts';

export interface Answer {
  readonly status: number;
  /**
   * Built only when it is sent, so not for HEAD and OPTIONS. Null: no body. A string is sent as it is, anything else as
   * JSON.
   */
  readonly body: (() => unknown) | null;
  /** Names in lower case. Sent only with health checks. */
  readonly headers?: Readonly<Record<string, string>>;
}

export interface Question {
  /** The path as received, without the query and not decoded. */
  readonly path: string;
  readonly query: URLSearchParams;
}

/** A pure function of its arguments (rule F6). Never throws. */
export type View = (snapshot: Snapshot, question: Question) => Answer;
