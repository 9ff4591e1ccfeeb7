/** A move is refused beforehand if the source's last record would not be replayed in the target. */
import { expect, it } from 'vitest';
import { memberConcerns, observeSites } from '../../../src/ctl/sites/observe.ts';
import { diagnostics } from '../doctor/facts.ts';
import { standby, twoSites } from './fake-sites.ts';

const ARCHIVE = 'in archive recovery';

function withSetting(name: string, value: string, mode = 'on'): typeof diagnostics {
  const setting = { value, alterSystem: false, needsRestart: false, byRole: false };
  const archive = { mode, hasCommand: true, archived: [], needed: [], pending: 0, failed: 0 };
  return (member) => ({
    ...diagnostics(member),
    settings: { known: true, value: { [name]: setting } },
    archive: { known: true, value: archive },
  });
}

it.each([
  ['streaming', '0', 'basic_archive', 'on', /^$/],
  ['streaming', '1h', '', 'on', /b1 of the target has recovery_min_apply_delay 1h/],
  [ARCHIVE, '0', '', 'on', /^$/],
  [ARCHIVE, '0', 'basic_archive', 'always', /^$/],
  [ARCHIVE, '0', 'basic_archive', 'on', /a1 of the source would not archive its last segment/],
])(
  'target %s with delay %s, archive_library "%s", archive_mode %s',
  async (state, delay, library, mode, refusal) => {
    const [a, b] = await twoSites('start');
    a.diagnostics = withSetting('archive_library', library, mode);
    b.diagnostics = withSetting('recovery_min_apply_delay', delay);
    b.leader = { ...standby('standby_leader'), replication_state: state };
    const sessions = { source: a.session, target: b.session };
    const concerns = await memberConcerns(sessions, await observeSites(sessions), false);
    expect(concerns.flatMap(({ fatal, text }) => (fatal ? text : [])).join()).toMatch(refusal);
  },
);
