/** What a drill, and the end of the link, mean for the repository. */

import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { Tree } from '../../../src/base/objects.ts';
import { withClusterBackup } from '../../../src/config/cluster-backup.ts';
import { effectiveSettings } from '../../../src/config/effective.ts';
import { loadConfig } from '../../../src/config/index.ts';
import { demotionFaults } from '../../../src/core/standby-cluster/section.ts';
import { siteRoleWarnings } from '../../../src/ctl/sites/edit-warnings.ts';
import { removalLines } from '../../../src/ctl/sites/remove.ts';
import type { Site } from '../../../src/machines/sites/record.ts';
import { COMMANDS, rejoin, type SiteState, take } from '../../../src/machines/sites/roles.ts';
import { sharedSettings } from '../../../src/machines/sites/settings.ts';

const { config: local } = loadConfig(
  join(import.meta.dirname, '../../config/fixtures/field/defaults.yml'),
  { HOME: '/home/somebody' },
);
const backup = { repository: '/backups', stanza: 'shop' };
const site: Site = {
  other: { scope: 'shop', machines: [], authorities: [] },
  leads: false,
  term: 0,
  otherTerm: 1,
  settings: {},
};
const standby = { config: { standby_cluster: { host: 'db1' }, tenure: { backup } }, site };
const primary = { leads: true, term: 1, following: false, role: 'primary' as const };
const seen = { scope: 'west', other: primary, otherWrites: true, ownWrites: false, now: 5 };
const serverWith = (config: Tree) =>
  effectiveSettings(local, config, { allMembersRunTenure: true }).server;

describe('a drill', () => {
  const open = take([COMMANDS['begin-drill']], standby, seen).state;
  const stopped = take([COMMANDS.stop], open, seen).state;

  it('has no repository and throws its WAL away, also while it shuts down', () => {
    const postgresql = { parameters_primary: { archive_command: 'cp %p /archive' } };
    for (const { config } of [open, stopped]) {
      expect(withClusterBackup(local, config).tenure.backup).toBeUndefined();
      const server = serverWith({ ...config, postgresql });
      expect(server.archiveDefaults).toEqual({ archive_mode: 'on' });
      expect(server.byRole?.primary.parameters.archive_command).toBe('true');
      expect(server.parameters.default_transaction_read_only).toBe('on');
      expect(server.parameters['tenure.drill']).toBe('open');
    }
  });

  it('keeps the WAL of a late member out of the archive until the next real promotion', () => {
    const returned = take([rejoin({ host: 'db1' })], stopped, seen).state;
    expect(serverWith(returned.config).drill).toBe('ended');
    expect(serverWith(returned.config).parameters['tenure.drill']).toBe('ended');
    const silence = { ...seen, other: null, otherWrites: false };
    for (const before of [returned, stopped]) {
      const server = serverWith(take([COMMANDS.promote], before, silence).state.config);
      expect(server.drill).toBeUndefined();
      expect(server.parameters['tenure.drill']).toBeUndefined();
      expect(server.parameters.default_transaction_read_only).toBeUndefined();
      expect(server.archiveDefaults?.archive_command).toContain('--stanza=shop');
    }
  });

  it('is not discarded while the primary site is silent', () => {
    expect(
      take([rejoin({ host: 'db1' })], stopped, { ...seen, other: null }).transition,
    ).toBeNull();
  });

  it('is neither shared with the other site nor ended by an edit', () => {
    expect(sharedSettings(open.config, 'west')).toEqual({ tenure: { backup } });
    expect(demotionFaults(open.config, { tenure: { backup } }, []).join()).toContain('rejoin-site');
  });
});

describe('remove-site', () => {
  const promoted = take([COMMANDS.promote], standby, { ...seen, other: null, otherWrites: false });
  const heard = { ...seen, other: { ...primary, leads: false, role: 'stopped' as const } };
  const ofOldRelease = (stanza: string): SiteState => ({
    config: { tenure: { backup: { ...backup, stanza } } },
    site: { ...site, leads: true },
  });

  it.each<[string, SiteState, boolean]>([
    ['a standby site', standby, true],
    ['a site that was promoted in silence', promoted.state, true],
    ['a site to which the other has given way', take([], promoted.state, heard).state, false],
    ['a second site that 0.5.0 promoted', ofOldRelease('shop'), true],
    ['a first site on a record of 0.5.0', ofOldRelease('west'), false],
  ])('decides whether %s leaves the stanza', (_name, state, leaves) => {
    const plan = (keepStanza: boolean) =>
      removalLines('west', state, { force: true, keepStanza }).join();
    expect(plan(false).includes('a stanza of its own')).toBe(leaves);
    expect(plan(true)).not.toContain('stanza');
  });
});

it('warns of each edit that changes the role of a linked site, and of no other', () => {
  const follows = { standby_cluster: { host: 'a' } };
  const stopped = { standby_cluster: { restore_command: 'exit 1' } };
  const warning = (before: Tree, after: Tree) =>
    siteRoleWarnings({ before, after }, { otherSite: { scope: 'shop' } }).join();
  expect(warning(follows, {})).toMatch(/promotes the site.*shop.*stops accepting writes/);
  expect(warning({}, follows)).toMatch(/no more writes.*discarded/);
  expect(warning(stopped, follows)).toMatch(/will follow shop.*discarded/);
  expect(warning(follows, stopped)).toContain('no longer stream');
  expect(warning(follows, { ...follows, ttl: 60 })).toBe('');
  expect(siteRoleWarnings({ before: follows, after: {} }, {})).toEqual([]);
});
