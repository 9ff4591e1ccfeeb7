/** The text of a thrown value, which need not be an Error. */
export function messageOf(error: unknown): string {
  // `using` throws this when both the work and its disposal fail, and its own message names neither cause.
  if (error instanceof SuppressedError) return messageOf(error.error);
  return error instanceof Error ? error.message : String(error);
}

export function invalid(option: string, found: string, allowed: string): Error {
  return new Error(`${option}: found ${JSON.stringify(found)}, allowed: ${allowed}`);
}

/** For a read whose failure needs no report. */
export function orElse<T>(read: () => T, fallback: T): T {
  try {
    return read();
  } catch {
    return fallback;
  }
}
