/** machine-tests.ts SHARE: prints the arguments of containers.sh for the share's systemd machines, if it has any. */
import { machineTestsOf } from '../../test/support/rotation.ts';

const chosen = machineTestsOf(process.argv[2] ?? '');
if (chosen) process.stdout.write(`--debian ${chosen.debian} tutorial ${chosen.files.join(' ')}`);
