/** The requests with which a person works on a held cluster. */
import { randomInt } from 'node:crypto';
import { CATALOGUE, type Heal } from './catalogue.ts';
import { firstWord, type Handler, socketOf } from './control.ts';
import { textOf } from './play.ts';
import type { Scene } from './scene.ts';
import { typeOn } from './shell.ts';

export const REQUESTS = `  plant NAME        plant an incident; "plant any" draws a fault, and does not say which
  messages          show all messages of the webhook
  on MACHINE LINE   type a command line on db1, db2 or db3, such as: on db1 sudo tenurectl list
  heal              undo the incident as work by hand would, and say which it was
  end               remove the cluster`;

export function holdHandlers(scene: Scene, end: () => void): [string, Handler][] {
  let planted: { readonly name: string; readonly heal: Heal } | undefined;
  const faults = Object.keys(CATALOGUE).filter((name) => CATALOGUE[name]?.fault);
  const handlers: Record<string, Handler> = {
    async plant(wanted) {
      if (planted) throw new Error('heal the last incident first');
      const name = wanted === 'any' ? (faults[randomInt(faults.length)] ?? '') : wanted;
      const incident = Object.hasOwn(CATALOGUE, name) ? CATALOGUE[name] : undefined;
      if (!incident) throw new Error(`allowed: any, ${Object.keys(CATALOGUE).join(', ')}`);
      planted = { name, heal: await incident.plant(await scene.roles(), scene) };
      return `Planted at ${new Date().toISOString()}.`;
    },
    messages: () =>
      scene.receiver.messages.map((one) => `${one.at} ${textOf(one)}`).join('\n\n') || 'None yet.',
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
      await heal();
      return `It was ${name}.`;
    },
    end() {
      setImmediate(end);
      return '';
    },
  };
  return Object.entries(handlers);
}
