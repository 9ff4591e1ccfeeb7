/** Keeps haproxy.lua a copy of the installed script. */
import { writeIfChanged } from '../../base/files.ts';
import type { Duty, DutyContext } from '../duty.ts';
import { haproxyScript } from './config.ts';

export function haproxyScriptDuty({ cluster }: DutyContext): Duty {
  /** Read once, because an upgrade installs the next release's script while this service runs. */
  let script: string | undefined;
  return {
    name: "update HAProxy's script",
    async follow(): Promise<void> {
      const { layout, witness } = cluster().machine;
      if (witness) return;
      script ??= await haproxyScript();
      await writeIfChanged(layout.haproxyScript, script, 0o600);
    },
  };
}
