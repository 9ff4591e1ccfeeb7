/** What every fault run prints. */
import { isSynchronous } from './modes.ts';
import type { Round } from './round.ts';
import type { Scene } from './scene.ts';

type Count = { [K in keyof Round]: Round[K] extends number ? K : never }[keyof Round];

export const sum = (rounds: readonly Round[], field: Count): number =>
  rounds.reduce((total, one) => total + one[field], 0);

export function roundLine(one: Round): string {
  const how = one.takeoverMs === null ? 'became the leader' : `took over in ${one.takeoverMs} ms`;
  const outcome = [
    one.newLeader !== one.oldLeader && `${one.newLeader} ${how}`,
    `outage ${one.outageMs} ms`,
    one.healedMs === null ? 'not recovered' : `recovered in ${one.healedMs} ms`,
    `${one.acknowledged} acknowledged`,
    one.lost > 0 && `${one.lost} lost (${one.lostBytes} bytes, ${one.lostMs} ms)`,
    one.excused > 0 && `${one.excused} by a second node just after it was unfrozen`,
  ];
  const early = one.endedEarly ? ', ended early' : '';
  return `${one.number} ${one.fault}, ${one.on}, ${one.durationMs} ms${early}: ${outcome.filter(Boolean).join(', ')}`;
}

/** @param completed false: an error ended the run, which counts as a violation */
export function totals(scene: Scene, rounds: readonly Round[], completed: boolean): string[] {
  const outageMs = Math.max(0, ...rounds.map((one) => one.outageMs));
  const violations = rounds.flatMap((one) => one.violations).length + Number(!completed);
  return [
    `${sum(rounds, 'acknowledged')} writes acknowledged, ${sum(rounds, 'lost')} lost; longest outage ${outageMs} ms`,
    ...(isSynchronous(scene.mode) ? [scene.lists.summary] : []),
    `${rounds.length} rounds in ${Math.round(process.uptime())} s, ${sum(rounds, 'takeovers')} takeovers, ${violations} violations`,
  ];
}
