/** The requests with which a person works on a held cluster. */
import { randomInt } from 'node:crypto';
import { messageOf } from '../../src/base/errors.ts';
import { waitFor } from '../../test/support/lab/index.ts';
import { CATALOGUE, type Heal } from './catalogue.ts';
import { firstWord, type Handler, socketOf } from './control.ts';
import { allClearMs, openIn, textOf } from './play.ts';
import type { Scene } from './scene.ts';
import { typeOn } from './shell.ts';

export const REQUESTS = `  plant NAME        plant an incident; "plant any" draws a fault that has not been planted yet, and does not say which
  messages          show the webhook's messages since then
  on MACHINE LINE   type a command line on db1, db2 or db3, such as: on db1 sudo tenurectl list
  heal              undo the incident as work by hand would, wait for the all-clear, and say which it was
  end               remove the cluster`;

export function holdHandlers(scene: Scene, end: () => void): [string, Handler][] {
  let planted: { readonly name: string; readonly heal: Heal } | undefined;
  let start = { at: performance.now(), earlier: 0 };
  const undrawn = new Set(Object.keys(CATALOGUE).filter((name) => CATALOGUE[name]?.fault));
  const messages = () => scene.receiver.messages.slice(start.earlier);

  /** What one incident leaves behind would otherwise seem to belong to the next. */
  async function settle(name: string): Promise<void> {
    const leaves = CATALOGUE[name]?.fault?.leaves;
    if (leaves !== undefined) await scene.silenceOnceFound(leaves);
    await scene.quiet();
    if (leaves === undefined)
      await waitFor(
        'the all-clear',
        allClearMs(messages()),
        () => openIn(messages()).length === 0,
        250,
      );
  }

  const handlers: Record<string, Handler> = {
    async plant(wanted) {
      if (planted) throw new Error('heal the last incident first');
      if (wanted === 'any' && undrawn.size === 0) throw new Error('every fault has been planted');
      const name = wanted === 'any' ? ([...undrawn][randomInt(undrawn.size)] ?? '') : wanted;
      const incident = Object.hasOwn(CATALOGUE, name) ? CATALOGUE[name] : undefined;
      if (!incident) throw new Error(`allowed: any, ${Object.keys(CATALOGUE).join(', ')}`);
      const earlier = scene.receiver.messages.length;
      planted = { name, heal: await incident.plant(await scene.roles(), scene) };
      undrawn.delete(name);
      start = { at: performance.now(), earlier };
      return `Planted at ${new Date().toISOString()}.`;
    },
    messages: () =>
      messages()
        .map((one) => `After ${Math.round((one.arrivedAt - start.at) / 1000)} s: ${textOf(one)}`)
        .join('\n\n') || 'None yet.',
    async on(rest) {
      const [name, line] = firstWord(rest);
      const machine = scene.machine(name);
      if (machine === undefined) throw new Error('allowed: db1, db2, db3');
      if (scene.off.has(machine)) throw new Error(`${name} does not answer.`);
      const { code, text } = await typeOn(machine, line, socketOf(scene.site.lab));
      if (code !== 0) throw new Error(`${text}\n(exit code ${code})`);
      return text;
    },
    async heal() {
      if (!planted) throw new Error('nothing is planted');
      const { name, heal } = planted;
      planted = undefined;
      try {
        await heal();
        await settle(name);
      } catch (error) {
        throw new Error(`It was ${name}, but it has not ended: ${messageOf(error)}`);
      }
      return `It was ${name}.`;
    },
    end() {
      setImmediate(end);
      return '';
    },
  };
  return Object.entries(handlers);
}
