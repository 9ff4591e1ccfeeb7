const COLOURS = ['#4c7fe8', '#1a9e8f', '#a06be0', '#d9822b', '#d6609a', '#7d8ca3', '#8a9a25'];

/** The colour of a plotted series or phase. All of them are legible in both themes. */
export function seriesColour(index: number): string {
  return COLOURS[index % COLOURS.length] as string;
}

/**
 * Returns a lookup in which a name keeps its colour. The colour follows from the name, so it is also the same after a
 * reload, unless another name had it first.
 */
export function coloursByName(): (name: string) => string {
  const given = new Map<string, string>();
  return (name) => {
    const hash = [...name].reduce((sum, one) => (sum * 31 + one.charCodeAt(0)) % COLOURS.length, 0);
    const free = COLOURS.map((_, offset) => seriesColour(hash + offset)).find(
      (colour) => ![...given.values()].includes(colour),
    );
    const colour = given.get(name) ?? free ?? seriesColour(hash);
    given.set(name, colour);
    return colour;
  };
}
