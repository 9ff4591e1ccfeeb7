/** What a check sees, and whom it tells. */
import type { SimNode } from '../node.ts';
import type { StoreTruth } from '../store-truth.ts';
import type { World } from '../world.ts';

export interface Watched {
  readonly world: World;
  readonly nodes: readonly SimNode[];
  readonly truth: StoreTruth;
  readonly violate: (kind: string, text: string) => void;
}
