import { expect, it } from 'vitest';
import { releaseSlot } from '../../src/health/checks/slots.ts';
import { examine } from '../../src/health/examine.ts';
import type { OtherSite } from '../../src/protocol/other-site.ts';
import { type Changes, factsWith, known } from '../ctl/doctor/facts.ts';

const STOPPED: OtherSite = {
  name: 'west',
  isPrimaryHere: false,
  role: 'stopped',
  otherRole: 'primary',
  state: 'needs-rejoin',
  why: 'demo has stopped',
  lossSeconds: null,
  completeUntil: null,
  lagBytes: null,
  current: true,
  checkedAt: '',
};
const linked = (site: Partial<OtherSite>): Changes => ({
  facts: { otherSite: known({ ...STOPPED, ...site }) },
});
const findingOf = (changes: Changes) =>
  examine(factsWith(changes)).findings.find(({ id }) => id.startsWith('sites.'));
const choicesOf = (site: Partial<OtherSite>) =>
  findingOf(linked(site))?.remedy.map(({ text, command }) => `${text}: ${command}`);

it('shows what only each site has after a split, and one command for each choice', () => {
  const commits = { count: 3, complete: true, times: ['noon', 'dusk'] };
  const split = { here: { bytes: 900, commits }, there: { bytes: 5 * 1024 ** 2 } };
  expect(findingOf(linked({ split }))?.problem).toMatch(
    /Only demo has 3 commits, from noon to dusk\. Only west has 5 MB of WAL/,
  );
  expect(choicesOf({ split })).toEqual([
    expect.stringMatching(/^To keep west.* of demo: .*rejoin-site$/),
    expect.stringMatching(/^To keep demo.* of demo: .*promote-cluster --stop-other-site$/),
  ]);
});

it('does not take WAL that could not be read for WAL without commits', () => {
  const unread = { bytes: 900, commits: { count: 0, complete: false, times: [] } };
  expect(findingOf(linked({ split: { here: unread, there: { bytes: 0 } } }))?.problem).toMatch(
    /Only demo has 900 B of WAL.* west has no commit of its own/,
  );
});

it('offers a promotion of either site if both have stopped', () => {
  expect(choicesOf({ state: 'no-primary', otherRole: 'stopped' })).toEqual([
    expect.stringMatching(/^To keep demo.*promote-cluster$/),
    expect.stringMatching(/^To keep west.*promote-cluster$/),
  ]);
});

it('never offers to drop the slot of the other site', () => {
  const commands = (changes: Changes) =>
    releaseSlot(factsWith(changes), 'n1', 'tenure_site').flatMap(({ command }) => command ?? []);
  expect(commands(linked({}))).toEqual([]);
  expect(commands({}).join()).toContain('pg_drop_replication_slot');
});

it('names the former data of a member that was promoted before its clone streamed', () => {
  expect(findingOf({ n1: { formerData: '/data.rejoin-site' } })).toMatchObject({
    id: 'sites.former-data',
    member: 'n1',
    problem: expect.stringContaining('/data.rejoin-site'),
  });
});
