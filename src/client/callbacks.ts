/** pg.Pool's callback style, on top of promises. */

export type Callback<T> = (error: Error | undefined, result?: T) => void;

/** Calls back outside the promise chain, so that a callback that throws is an uncaught exception, as in pg. */
export function callBack<T>(promise: Promise<T>, callback: Callback<T>): void {
  promise.then(
    (result) => process.nextTick(callback, undefined, result),
    (error: unknown) => process.nextTick(callback, error),
  );
}
