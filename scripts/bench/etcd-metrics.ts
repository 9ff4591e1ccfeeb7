/** The requests that etcd has received, by its own count. Reading the metrics is no such request. */

export async function metricsAt(etcdUrl: string): Promise<string> {
  return (await fetch(`${etcdUrl}/metrics`, { signal: AbortSignal.timeout(5000) })).text();
}

/**
 * The requests between two readings of all members' metrics, by method, without the methods that were not used.
 * A stream counts once for each message that was sent on it.
 */
export function requestsBetween(
  before: readonly string[],
  after: readonly string[],
): ReadonlyMap<string, number> {
  const added = new Map<string, number>();
  for (const [index, text] of after.entries()) {
    for (const method of new Set(text.match(/(?<=grpc_method=")\w+/g))) {
      const count = requests(text, method) - requests(before[index] ?? '', method);
      if (count > 0) added.set(method, (added.get(method) ?? 0) + count);
    }
  }
  return added;
}

/** `handled` counts a stream when it ends, and `msg_received` counts its messages. */
function requests(text: string, method: string): number {
  const total = (metric: string): number => {
    const line = `^grpc_server_${metric}_total\\{[^}]*grpc_method="${method}"[^}]*\\} (\\S+)$`;
    return [...text.matchAll(new RegExp(line, 'gm'))].reduce((sum, [, n]) => sum + Number(n), 0);
  };
  return Math.max(total('handled'), total('msg_received'));
}
