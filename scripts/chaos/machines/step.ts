/** One step: an operation, a fault, or a fault during an operation. */
import { asRoot } from '../../../test/e2e/containers/cluster-checks.ts';
import { checkCluster } from './checks.ts';
import { inflict } from './faults.ts';
import { PERFORM, prepare } from './operations.ts';
import type { Operator } from './operator.ts';
import { PLANT } from './plants.ts';
import type { Scene } from './scene.ts';
import { type Fault, SICKNESSES, type Step } from './schedule.ts';
import { checkSickness } from './sickness.ts';

const AWAIT_CLONE = asRoot(
  'while ((SECONDS < 4)); do pgrep -x pg_basebackup && exit; sleep 0.2; done; false',
);

export async function takeStep(
  scene: Scene,
  operator: Operator,
  { operation, fault }: Step,
): Promise<void> {
  if (operation) {
    await prepare(scene, operator, operation);
    const armed = new AbortController();
    if (fault) arm(scene, fault, armed);
    try {
      await { ...PERFORM, ...PLANT }[operation.kind](scene, operator, scene.member(operation.on));
    } finally {
      armed.abort();
      await scene.fault?.over;
    }
  }
  // Also if the operation ended before its fault was due.
  if (fault && !scene.fault) {
    // During an operation, or with a machine away, the sick machine would not be the only cause of an outage.
    if (scene.away.size === 0 && SICKNESSES.some((kind) => kind === fault.kind))
      await checkSickness(scene, scene.member(fault.on), () => inflict(scene, fault));
    else await inflict(scene, fault);
    await checkCluster(scene, operator);
  }
  scene.fault = undefined;
}

/** Begins the fault at its cue, unless the checks have begun by then. */
function arm(scene: Scene, fault: Fault, armed: AbortController): void {
  const { signal } = armed;
  const on = (cue: string, listener: () => void): void =>
    scene.cues.addEventListener(cue, listener, { once: true, signal });
  const begin = (): void => {
    if (!signal.aborted) void inflict(scene, fault);
    armed.abort();
  };
  const watchClones = async (): Promise<void> => {
    while (!signal.aborted)
      await Promise.any(scene.members.map((one) => one.run(AWAIT_CLONE))).then(begin, () => {});
  };
  const { at } = fault;
  on('check', () => armed.abort());
  if (at === 'off') on('off', begin);
  else if (at === 'clone') on('command', () => void watchClones());
  else on('command', () => setTimeout(begin, at * 1000));
}
