/** Limits on configuration input. They are checked first: recursive code and the daemon's small heap rely on them. */

export const MAX_BYTES = 1024 * 1024;
/** Maps and lists inside each other; the outermost one is level 1. */
export const MAX_DEPTH = 64;

export const TOO_LARGE = 'larger than the limit of 1 MB';
export const TOO_DEEP = `nested deeper than the limit of ${MAX_DEPTH} levels`;

export function isTooDeep(value: unknown, levels = MAX_DEPTH): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return levels <= 0 || Object.values(value).some((inner) => isTooDeep(inner, levels - 1));
}

/** For stored values, which cannot be refused: a note replaces what lies below the limit, and the rest stays usable. */
export function cutToDepth(value: unknown, levels = MAX_DEPTH): unknown {
  if (!isTooDeep(value, levels)) return value;
  if (levels === 0) return `(${TOO_DEEP})`;
  if (Array.isArray(value)) return value.map((inner) => cutToDepth(inner, levels - 1));
  return Object.fromEntries(
    Object.entries(value as object).map(([key, inner]) => [key, cutToDepth(inner, levels - 1)]),
  );
}

/** Returns `undefined` for invalid JSON and never throws. Cuts off what is nested too deeply, and then calls `onCut`. */
export function parseJson(text: string, onCut?: () => void): unknown {
  try {
    const parsed: unknown = JSON.parse(text);
    const value = cutToDepth(parsed);
    if (value !== parsed) onCut?.();
    return value;
  } catch {
    return undefined;
  }
}
