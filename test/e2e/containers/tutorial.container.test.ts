/**
 * Types the manual on one cluster of systemd machines, with the settings that `init` gives it. Each part leaves the
 * cluster to the next, except the first, and the destructive ones come last. `-t ^NAME` runs one part on a cluster of its own.
 */
import { afterAll } from 'vitest';
import { backups } from './journey/backups.ts';
import { beforeTutorial, removeMachines, withBackups, withoutBackups } from './journey/cluster.ts';
import { damage } from './journey/damage.ts';
import { gettingStarted } from './journey/getting-started.ts';
import { leaving } from './journey/leaving.ts';
import { monitoring } from './journey/monitoring.ts';
import { operations } from './journey/operations.ts';
import { part } from './journey/part.ts';
import { recover, totalLoss } from './journey/recover.ts';
import { restore } from './journey/restore.ts';
import { sudo } from './journey/sudo.ts';
import { troubleshooting } from './journey/troubleshooting.ts';
import { upkeep } from './journey/upkeep.ts';

afterAll(removeMachines);

part('getting-started', beforeTutorial, gettingStarted);
part('backups', withoutBackups, backups);
part('monitoring', withBackups, monitoring);
part('operations', withBackups, operations);
part('sudo', withBackups, sudo);
part('troubleshooting', withBackups, troubleshooting);
part('upkeep', withBackups, upkeep);
part('damage', withBackups, damage);
part('restore', withBackups, restore);
part('recover', withBackups, recover);
part('total-loss', withBackups, totalLoss);
part('leaving', withBackups, leaving);
