/** Serializes a view of the latest snapshot, and caches the result. */
import type { Snapshot, StatusSource } from '../../status/status.ts';
import type { Answer, View } from '../answer.ts';
import { jsonText } from '../json.ts';
import { AnswerCache } from './answer-cache.ts';

const JSON_TEXT = 'application/json; charset=utf-8';
/** Includes the version of Prometheus's text format, for `/metrics` (C-3.1, C-4). */
export const PLAIN_TEXT = 'text/plain; version=0.0.4; charset=utf-8';

export interface SerializedAnswer {
  readonly status: number;
  /** The content type. Null: there is no body. */
  readonly type: string | null;
  readonly text: string | undefined;
  readonly headers?: Answer['headers'];
}

export class Answers {
  readonly #source: StatusSource;
  readonly #view: View;
  readonly #kept = new AnswerCache<SerializedAnswer>();

  constructor(source: StatusSource, view: View) {
    this.#source = source;
    this.#view = view;
  }

  /** @param url the path and query as received */
  to(method: string | undefined, url: string): SerializedAnswer {
    const withoutBody = method === 'HEAD' || method === 'OPTIONS';
    const snapshot = this.#source.snapshot();
    return this.#kept.get(snapshot, withoutBody ? `- ${url}` : url, () =>
      written(this.#view, snapshot, url, withoutBody),
    );
  }
}

function written(
  view: View,
  snapshot: Snapshot,
  url: string,
  withoutBody: boolean,
): SerializedAnswer {
  const mark = url.indexOf('?');
  const { status, body, headers } = view(snapshot, {
    path: mark < 0 ? url : url.slice(0, mark),
    query: new URLSearchParams(mark < 0 ? '' : url.slice(mark + 1)),
  });
  if (body === null || withoutBody) return { status, type: null, text: undefined, headers };
  const content = body();
  if (typeof content === 'string') return { status, type: PLAIN_TEXT, text: content, headers };
  return { status, type: JSON_TEXT, text: jsonText(content), headers };
}
