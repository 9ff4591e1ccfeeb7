/** The broken variants, each with the number of schedules within which it has to be caught. */

import { agentVariants } from './agent.ts';
import { coreVariants } from './core.ts';
import { damagedDataVariants } from './damaged-data.ts';
import { failsafeVariants } from './failsafe.ts';
import { foundVariants } from './found.ts';
import { guardVariants } from './guard.ts';
import { hangVariants } from './hangs.ts';
import { loginVariants } from './logins.ts';
import { lostWalVariants } from './lost-wal.ts';
import { rareVariants } from './rare.ts';
import { sicknessVariants } from './sickness.ts';
import { slotVariants } from './slots.ts';
import { synchronousVariants } from './synchronous.ts';
import { tagVariants } from './tags.ts';
import { takeoverVariants } from './takeover.ts';
import type { Variant } from './variant.ts';

export const catalogue: readonly Variant[] = [
  ...agentVariants,
  ...coreVariants,
  ...foundVariants,
  ...guardVariants,
  ...failsafeVariants,
  ...synchronousVariants,
  ...hangVariants,
  ...loginVariants,
  ...lostWalVariants,
  ...damagedDataVariants,
  ...sicknessVariants,
  ...slotVariants,
  ...tagVariants,
  ...rareVariants,
  ...takeoverVariants,
];
