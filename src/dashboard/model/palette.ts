const COLOURS = ['#4c7fe8', '#1a9e8f', '#a06be0', '#d9822b', '#d6609a', '#7d8ca3', '#8a9a25'];

/** The colour of a plotted series or phase. All of them are legible in both themes. */
export function seriesColour(index: number): string {
  return COLOURS[index % COLOURS.length] as string;
}
