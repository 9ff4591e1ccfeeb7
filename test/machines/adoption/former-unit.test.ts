import { expect, it } from 'vitest';
import { watchdogLines } from '../../../src/ctl/machines/root/former-unit.ts';

it("copies a unit's access to the watchdog, and none of its other commands", () => {
  const unit = `[Service]
ExecStartPre=/bin/chmod 666 /dev/watchdog1
ExecStartPre=
#ExecStartPre=-+/sbin/modprobe iTCO_wdt
ExecStartPre=-+/sbin/modprobe softdog
ExecStartPre=/usr/bin/patroni --validate-config /etc/patroni.yml
SupplementaryGroups=watchdog
ExecStartPre=/bin/chown postgres \\
/dev/watchdog`;
  expect(watchdogLines(unit)).toEqual([
    'SupplementaryGroups=watchdog',
    'ExecStartPre=-+/sbin/modprobe softdog',
    'ExecStartPre=-/bin/chown postgres  /dev/watchdog',
  ]);
  expect(watchdogLines(`${unit}\nPermissionsStartOnly=true`).at(-1)).toMatch(
    /^ExecStartPre=-\+\/bin\/chown/,
  );
});
