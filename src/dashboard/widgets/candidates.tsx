import type { VNode } from 'preact';
import type { Promotion } from '../../protocol/cluster-status.ts';
import { Badge } from './indicators.tsx';

interface Props {
  readonly members: readonly (Promotion & { readonly name: string })[];
  readonly winner: string | null;
}

/** The standbys, best first, each with the reason why it would not be promoted. */
export function Candidates({ members, winner }: Props): VNode {
  const ranked = members.toSorted(
    (a, b) =>
      Number(b.name === winner) - Number(a.name === winner) ||
      Number(b.eligible) - Number(a.eligible),
  );
  return (
    <ul class="entries">
      {ranked.map(({ name, eligible, reason }) => (
        <li key={name}>
          <p class="spread">
            <strong>{name}</strong>
            {name === winner ? (
              <Badge tone="good" text="Would be promoted" />
            ) : (
              <Badge
                tone={eligible ? 'info' : 'neutral'}
                text={eligible ? 'Eligible' : 'Not eligible'}
              />
            )}
          </p>
          {reason !== null && <p class="note">{reason}</p>}
        </li>
      ))}
    </ul>
  );
}
