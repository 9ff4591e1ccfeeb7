/** A deliberately broken version of the agent: the simulator that does not catch it is blind. */
import { registerHooks } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { FaultKind } from '../../sim/fault-kinds.ts';
import type { Modes } from '../../sim/schedule.ts';
import { type Edit, patch, ROOT } from '../patch.ts';

export interface Variant {
  readonly name: string;
  /** What is broken. */
  readonly what: string;
  readonly edits: readonly Edit[];
  /** Caught within this many schedules. */
  readonly within: number;
  /** It takes a minute beside other tests, so it runs only if TENURE_SIM_VARIANTS lists it. */
  readonly slow?: true;
  /** Weather in which it shows; every kind when it is left out. */
  readonly kinds?: readonly FaultKind[];
  /** In which it shows; drawn by seed where it is left out. */
  readonly modes?: Partial<Modes>;
  /** The fewest and the most members. Default: three or four. */
  readonly nodes?: readonly [number, number];
}

/** From now on this process loads the broken files. Call it before the simulator is imported. */
export function breakIt({ edits }: Variant): void {
  const files = new Map(
    [...patch(edits)].map(([file, text]) => [pathToFileURL(join(ROOT, file)).href, text]),
  );
  registerHooks({
    load: (url, context, next) => {
      const found = next(url, context);
      const source = files.get(url);
      return source === undefined ? found : { ...found, source };
    },
  });
}
