/** Which servers take the reads of the replicas' port, by HAProxy's statistics. Pure. */

export interface ReadServers {
  /** When they were read, in monotonic ms. */
  readonly at: number;
  /** Those that get new sessions, and the latest time at which each can have begun to. */
  readonly usable: readonly { readonly name: string; readonly since: number }[];
  /** The port's sessions that are in another backend. */
  readonly onPrimary: number;
}

/** @param lines the answer to `show stat` for the section `replicas` */
export function readServersOf(
  [heading = '', ...lines]: readonly string[],
  at: number,
): ReadServers {
  const columns = heading.split(',');
  const rows = lines.map((line) => {
    const values = line.split(',');
    return (name: string): string => values[columns.indexOf(name)] ?? '';
  });
  const sessions = (name: string): number =>
    Number(rows.find((row) => row('svname') === name)?.('scur') ?? 0);
  const usable = rows.filter(
    (row) => row('svname') !== 'BACKEND' && row('status').startsWith('UP') && row('weight') !== '0',
  );
  return {
    at,
    usable: usable.map((row) => ({
      name: row('svname'),
      since: at - 1000 * Number(row('lastchg')),
    })),
    onPrimary: sessions('FRONTEND') - sessions('BACKEND'),
  };
}

/** Also if a server has left and returned in between, because sessions may then have gone to the primary. */
export function hasChanged(before: ReadServers, now: ReadServers): boolean {
  const names = ({ usable }: ReadServers): string => usable.map(({ name }) => name).join();
  return names(before) !== names(now) || now.usable.some(({ since }) => since > before.at);
}
