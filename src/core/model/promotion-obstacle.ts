/** Why a standby cannot be promoted now. It publishes this, so that no other member waits or steps down for it. */

export const PROMOTION_OBSTACLES = [
  'disk-full',
  'disk-hangs',
  'logins-fail',
  'promotion-failed',
] as const;
export type PromotionObstacle = (typeof PROMOTION_OBSTACLES)[number];

const TEXTS: Readonly<Record<PromotionObstacle, string>> = {
  'disk-full': 'its disk is full (a promotion needs room for one WAL segment)',
  'disk-hangs': 'its data disk hangs',
  'logins-fail': 'every new login to it fails',
  'promotion-failed': 'its last promotion failed or hangs',
};

export const NOT_PROMOTABLE = 'cannot be promoted';

/** The text follows the member's name. */
export function describePromotionObstacle(obstacle: PromotionObstacle): string {
  return `${NOT_PROMOTABLE}: ${TEXTS[obstacle]}`;
}

/** A failed promotion may be tried again, on request or for lack of another candidate. The others need a repair. */
export function needsRepair(
  obstacle: PromotionObstacle | undefined,
): obstacle is Exclude<PromotionObstacle, 'promotion-failed'> {
  return obstacle !== undefined && obstacle !== 'promotion-failed';
}
