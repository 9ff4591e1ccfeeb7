import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { DiscardedCommits } from '../../src/base/discarded-commits.ts';
import { checkNotifications } from '../../src/health/checks/notifications.ts';
import type { Facts } from '../../src/health/facts.ts';
import { MAX_PENDING } from '../../src/notify/journal.ts';
import type { FailoverRecord } from '../../src/protocol/failover-record.ts';
import type { TrackedFinding } from '../../src/protocol/health.ts';
import { ALL_WELL, Members, NAMES, SET } from './members.ts';

const ISOLATED = 'db3 reaches neither etcd nor any other member.';
let site: Members;

const finding = (subject: string, more: Partial<TrackedFinding> = {}): TrackedFinding => ({
  id: 'slots.inactive',
  severity: 'warning',
  member: null,
  subject,
  problem: subject,
  impact: 'WAL grows.',
  remedy: [],
  since: 'then',
  ...more,
});

const record = (more: Partial<FailoverRecord> = {}): FailoverRecord => ({
  timeline: 2,
  kind: 'failover',
  from: 'db1',
  to: 'db3',
  cause: 'the lease expired',
  at: site.clock.wall().toISOString(),
  phases: [
    { name: 'detection', ms: 1000 },
    { name: 'promotion', ms: 200 },
  ],
  bytesLost: 0,
  bytesLostExact: false,
  ...more,
});

async function show(seconds: number, ...findings: TrackedFinding[]): Promise<void> {
  site.findings = findings;
  await site.pass(seconds);
}

function checked(): unknown[] {
  const status = { known: true, value: site.status('db1') };
  return [...checkNotifications({ scope: 'shop', options: [], status } as unknown as Facts)];
}

beforeEach(async () => {
  site = new Members();
  for (const name of NAMES) site.start(name);
  await site.pass(90);
});
afterEach(() => expect(site.log.filter((line) => line.startsWith('error'))).toEqual([]));

it('sends a finding once when it appears, worsens and clears, each time with a new id', async () => {
  await show(60, finding('a'));
  await show(60, finding('a', { problem: 'another measurement' }));
  await show(60, finding('a', { severity: 'error' }));
  await show(60);
  await show(60, finding('a'));
  expect(site.told).toEqual(['open a', 'open a', 'cleared a', 'open a']);
  expect(new Set(site.delivered.map(({ id }) => id)).size).toBe(4);
});

it('names the runbook of a finding and of a failover, in the text and as a field', async () => {
  await show(60, finding('a', { runbook: 'docs/incidents/disk-filling.md' }));
  site.failovers = [record()];
  await site.pass(60);
  expect(site.delivered).toMatchObject(
    ['docs/incidents/disk-filling.md', 'docs/incidents/failover-happened.md'].map((runbook) => ({
      runbook,
      details: expect.arrayContaining([`Runbook: ${runbook}`]),
    })),
  );
});

it('sends a failover from the new primary, but no switchover or earlier failover', async () => {
  site.kill('db1');
  site.primary = 'db3';
  site.failovers = [
    record({ timeline: 4 }),
    record({ timeline: 3, kind: 'switchover' }),
    record({ at: new Date(0).toISOString() }),
  ];
  await site.pass(22);
  expect(site.delivered).toMatchObject([
    { sender: 'db3', failover: { timeline: 4, cause: 'the lease expired', durationMs: 1200 } },
  ]);
  site.start('db1');
  await site.pass(200);
  expect(site.delivered).toHaveLength(1);
});

it('sends discarded commits once for all members that had them, and again if less is kept', async () => {
  const at = site.clock.wall().toISOString();
  const found = {
    ...{ id: '1-3000148', at, source: 'db3', commits: 2, complete: true, keptCommits: 2 },
    ...{ firstCommitAt: at, lastCommitAt: at, keptUntil: at, problem: null },
  };
  site.discarded = { db1: [found] };
  await site.pass(120);
  site.discarded = { db1: [found], db2: [found] };
  await site.pass(120);
  site.discarded = { db1: [{ ...found, keptCommits: 0, problem: 'the disk filled up' }] };
  await site.pass(120);
  expect(site.delivered).toMatchObject([
    { event: 'discarded', severity: 'warning', discarded: { member: 'db1', commits: 2 } },
    { severity: 'error', details: [ALL_WELL, 'No WAL is kept: the disk filled up.'] },
  ]);
});

describe('the message about discarded commits', () => {
  const found = (): DiscardedCommits => {
    const at = site.clock.wall().toISOString();
    return {
      ...{ id: '1-3000148', at, source: 'db3', commits: 2, complete: true, keptCommits: 2 },
      ...{ firstCommitAt: at, lastCommitAt: at, keptUntil: at, problem: null },
    };
  };

  it('waits for their tables, and names the first five', async () => {
    const record = found();
    site.discarded = { db1: [record] };
    await site.pass(40);
    const tables = Array.from({ length: 7 }, (_, index) => ({
      ...{ database: 'shop', table: `t${index}`, file: '1663/5/16400' },
      ...{ inserts: 2, updates: 1, deletes: 0, replaced: false },
    }));
    site.discarded = { db1: [{ ...record, changes: { tables, otherTables: 1, complete: true } }] };
    await site.pass(2);
    expect(site.delivered).toHaveLength(1);
    expect(site.delivered[0]?.details?.slice(5)).toEqual([
      'Table t4 in database shop had 2 inserts, 1 update and 0 deletes.',
      'They also changed 3 other tables.',
      expect.stringContaining('To read the rows'),
      expect.stringContaining('restore-discarded'),
    ]);
  });

  it('does not wait for a long clone, and says where the tables will be', async () => {
    site.discarded = { db1: [found()] };
    await site.pass(62);
    expect(site.delivered[0]?.details).toContain(
      'tenurectl why will list their tables once PostgreSQL runs on db1 again.',
    );
  });
});

it('repeats nothing after a failover, a lost state file or a restart of all members', async () => {
  await show(60, finding('a'));
  site.kill('db1');
  site.primary = 'db2';
  await site.pass(60);
  site.files.set('db1', '{damaged');
  site.start('db1');
  await site.pass(60);
  for (const name of NAMES) site.kill(name);
  for (const name of NAMES) site.start(name);
  await site.pass(60);
  await show(60);
  expect(site.told).toEqual(['open a', 'cleared a']);
});

it.each([0, 7])(
  'keeps the id when etcd and the sender die %i s into an attempt',
  async (seconds) => {
    site.answer = ({ sender }) => (sender === 'db1' ? 'hang' : 'ok');
    site.findings = [finding('a')];
    await site.pass(60, () => site.attempts.length > 0);
    await site.pass(seconds);
    site.kill('db1');
    site.hasEtcd = false;
    await site.pass(30);
    expect(site.attempts[0]?.sender).toBe('db1');
    expect(site.delivered).toMatchObject([{ sender: 'db2', id: site.attempts[0]?.id }]);
  },
);

it('sends from the only member that reaches the receiver', async () => {
  site.answer = ({ sender }) => (sender === 'db3' ? 'ok' : 'down');
  await show(40, finding('a'));
  expect(site.told).toEqual(['open a']);
});

it('delivers once and in order after all daemons restart without etcd, and clears nothing unknown', async () => {
  site.answer = () => 'down';
  await show(60, finding('a'), finding('b'));
  await show(60, finding('b'));
  site.hasEtcd = false;
  for (const name of NAMES) site.kill(name);
  for (const name of NAMES) site.start(name);
  site.answer = () => 'ok';
  await show(120);
  expect(site.told).toEqual(['open a', 'open b', 'cleared a']);
});

it('sends nothing for maintenance, and a silenced finding when its silence ends', async () => {
  const silenced = { reason: 'known', until: 'later' };
  await show(60, finding('a'));
  await show(
    60,
    finding('a', { silenced }),
    finding('b', { silenced }),
    finding('c', { maintenance: 'drain' }),
  );
  expect(site.told).toEqual(['open a']);
  await show(60, finding('a'), finding('b'));
  expect(site.told).toEqual(['open a', 'open a', 'open b']);
});

it('sends few messages for a flapping finding, and its last state', async () => {
  for (let round = 0; round < 30; round++) {
    await show(30, finding('a'));
    await show(45);
  }
  expect(site.told).toEqual(['open a', 'cleared a', 'open a', 'cleared a', 'open a']);
  expect(site.delivered[4]?.details?.at(-1)).toContain('gone for 2 minutes');
  await site.pass(120);
  expect(site.told.slice(5)).toEqual(['cleared a']);
});

it('follows one member when they disagree', async () => {
  site.ownFindings = { db1: [finding('a')] };
  await site.pass(300);
  expect(site.told).toEqual(['open a']);
});

it('does not deliver the false alarms of a member that had no network', async () => {
  site.cutOff = 'db3';
  site.answer = ({ sender }) => (sender === site.cutOff ? 'down' : 'ok');
  site.ownFindings = { db3: [finding('no primary')] };
  await site.pass(120);
  site.cutOff = '';
  site.ownFindings = {};
  await site.pass(150);
  expect(site.told).toEqual([`open ${ISOLATED}`, `cleared ${ISOLATED}`]);
});

it('says only that it is isolated, as the last survivor too', async () => {
  site.kill('db1');
  site.kill('db2');
  site.hasEtcd = false;
  await show(60, finding('no primary'));
  expect(site.delivered).toMatchObject([{ title: ISOLATED, writes: 'unknown', copies: null }]);
});

it('serves the command while the webhook hangs, and makes the webhook a finding', async () => {
  site.settings = { webhook: SET, command: SET };
  site.answer = ({ receiver }) => (receiver === 'webhook' ? 'hang' : 'ok');
  await show(17, finding('a'), finding('b'), finding('c'));
  expect(site.told).toEqual(['open a', 'open b', 'open c']);
  expect(checked()).toEqual([]);
  await site.pass(90);
  expect(checked()).toMatchObject([{ id: 'notifications.failing', subject: 'webhook' }]);
  site.answer = () => 'ok';
  await site.pass(90);
  expect(checked()).toEqual([]);
});

it('lets other messages pass one that the receiver refuses', async () => {
  site.answer = ({ title }) => (title === 'a' ? 'refuse' : 'ok');
  await show(120, finding('a'), finding('b'));
  expect(new Set(site.told)).toEqual(new Set(['open b']));
});

it('bounds the queue, drops outdated messages first, and says which', async () => {
  site.answer = () => 'down';
  await show(30, finding('old'), finding('a'));
  await show(45, finding('old'));
  const many = Array.from({ length: MAX_PENDING - 2 }, (_, index) => finding(`slot ${index}`));
  await show(30, finding('old'), ...many);
  site.kill('db2');
  site.kill('db3');
  site.answer = () => 'ok';
  await site.pass(40);
  expect(site.told).toHaveLength(MAX_PENDING + 1);
  expect(site.told.slice(0, 2)).toEqual(['open old', 'cleared a']);
  expect(site.delivered.at(-1)).toMatchObject({
    dropped: 1,
    details: [expect.stringContaining('open: a')],
  });
  expect(site.log).toContainEqual(expect.stringMatching(/queue is full; dropped \w+: "a"/));
});

it('sends a heartbeat from each member every minute, and asks the peers no more often', async () => {
  site.settings = { heartbeat: SET };
  site.peerRequests = 0;
  await show(300, finding('a'));
  expect(site.delivered.map(({ receiver }) => receiver)).toEqual(Array(15).fill('heartbeat'));
  expect(site.peerRequests).toBeLessThanOrEqual(30);
});

it.each<[Partial<TrackedFinding>, boolean]>([
  [{}, true],
  [{ member: 'db2' }, false],
  [{ unverified: true }, false],
  [{ maintenance: 'a rotation' }, false],
])('with a lockout %j, a member announces nothing else: %s', async (more, isAlone) => {
  const lockout = finding('locked out', { id: 'certificates.locked-out', member: 'db3', ...more });
  site.cutOff = 'db3';
  site.ownFindings = { db3: [finding('no primary'), lockout] };
  await site.pass(120);
  expect(site.told).toEqual([isAlone ? 'open db3: locked out' : `open ${ISOLATED}`]);
});

describe('one incident', () => {
  const now = (subject: string, more: Partial<TrackedFinding> = {}): TrackedFinding =>
    finding(subject, { member: 'db2', since: site.clock.wall().toISOString(), ...more });
  const ERROR = { severity: 'error', member: null } as const;

  it('has one message for findings that begin together, and one all-clear after the last', async () => {
    const [down, voter] = [now('down'), now('voter', { member: 'db3' })];
    await show(30, down, voter);
    await show(30, voter);
    await show(60);
    expect(site.told).toEqual(['open db2: down', 'cleared db2: down']);
    expect(site.delivered[0]).toMatchObject({
      details: expect.arrayContaining([ALL_WELL, 'Also: db3: voter']),
      writes: 'work',
      copies: 2,
      machines: ['db2', 'db3'],
      findings: [{ subject: 'down' }, { subject: 'voter' }],
    });
  });

  it('sends a further error at once, under the first finding, and further warnings later', async () => {
    const down = now('down');
    await show(30, down);
    const [slot, alone] = [now('slot'), now('one copy', ERROR)];
    await show(30, down, slot);
    expect(site.told).toEqual(['open db2: down']);
    await show(16, down, slot, alone);
    expect(site.delivered[1]).toMatchObject({ title: 'one copy', finding: { subject: 'down' } });
    const late = now('late');
    await show(280, down, slot, alone, late);
    expect(site.delivered).toHaveLength(2);
    await site.pass(60);
    expect(site.delivered[2]?.details).toContain('Also: db2: late');
    await show(60);
    expect(site.delivered.filter(({ state }) => state === 'cleared')).toHaveLength(1);
  });

  it('waits for its cause while the checks confirm one', async () => {
    site.confirming = true;
    const alone = now('one copy', { ...ERROR, id: 'failover.single-copy' });
    await show(20, alone);
    await show(15, alone, now('password', { severity: 'error' }));
    expect(site.told).toEqual(['open db2: password']);
  });

  it('has its cause as the title, and the severity of its worst symptom', async () => {
    await show(16, now('one copy', { ...ERROR, id: 'failover.single-copy' }), now('stopped'));
    expect(site.delivered).toMatchObject([{ title: 'db2: stopped', severity: 'error' }]);
  });

  it('waits for a cause only for a limited time', async () => {
    site.confirming = true;
    await show(51, now('one copy', { ...ERROR, id: 'failover.single-copy' }));
    expect(site.told).toEqual(['open one copy']);
  });

  it('does not wait for its cause when writes fail', async () => {
    site.confirming = true;
    site.verdict.writes = 'fail';
    await show(16, now('no primary', { ...ERROR, id: 'failover.no-primary' }));
    expect(site.told).toEqual(['open no primary']);
  });

  it('waits for the cause of a warning while commits wait for a moment', async () => {
    site.confirming = true;
    site.verdict.writes = 'wait';
    await show(16, now('not streaming', { id: 'failover.not-streaming' }));
    expect(site.told).toEqual([]);
  });

  it('says when its error has ended and a warning stays', async () => {
    const down = now('down');
    await show(30, down, now('one copy', ERROR));
    await show(90, down);
    expect(site.told).toEqual(['open one copy', 'open db2: down']);
  });

  it('takes in neither a warning about another machine nor a later fault', async () => {
    const first = now('a');
    await show(30, first);
    const other = now('b', { member: 'db3' });
    await show(150, first, other);
    await show(16, first, other, now('c'));
    expect(site.told).toEqual(['open db2: a', 'open db3: b', 'open db2: c']);
  });

  it('is told with the failover that it has caused', async () => {
    site.kill('db1');
    site.primary = 'db3';
    site.failovers = [record()];
    await show(60, now('down', { member: 'db1' }));
    site.start('db1');
    await show(60);
    expect(site.told).toEqual(['failover Failover from db1 to db3.', 'cleared db1: down']);
    expect(site.delivered[0]).toMatchObject({
      details: expect.arrayContaining(['Also: db1: down']),
      writes: 'work',
      copies: 2,
    });
  });

  it('is not told by a former primary that reaches the receiver and no member', async () => {
    site.brokenLinks = ['db1 db2', 'db1 db3', 'db2 db1', 'db3 db1'];
    site.primary = 'db3';
    site.failovers = [record()];
    site.ownFindings = { db1: [now('down', { member: 'db1' })] };
    await site.pass(60);
    site.brokenLinks = [];
    site.ownFindings = {};
    await site.pass(60);
    expect(site.delivered).toMatchObject([{ event: 'failover', sender: 'db3' }]);
  });

  it('waits with its failover while a symptom lacks its cause', async () => {
    site.kill('db1');
    site.primary = 'db3';
    site.confirming = true;
    site.failovers = [record()];
    await show(16, now('db1 is slow', { id: 'failover.slow' }));
    site.confirming = false;
    await show(60, now('paths meet at db1', { id: 'services.path-fails' }));
    expect(site.delivered.map(({ findings }) => findings?.map(({ id }) => id))).toEqual([
      ['services.path-fails'],
    ]);
  });

  it('is not repeated with a failover if it only warns of all machines', async () => {
    const everywhere = now('old etcd on db1, db2, db3', { member: null });
    await show(30, everywhere);
    site.kill('db1');
    site.primary = 'db3';
    site.failovers = [record()];
    await show(60, everywhere);
    expect(site.delivered.map(({ event, findings }) => [event, findings?.length])).toEqual([
      ['finding', 1],
      ['failover', undefined],
    ]);
  });

  it.each([
    [25, ['failover Failover from db1 to db3.']],
    [50, ['failover Failover from db1 to db3.', 'open db1: down']],
  ])('that is confirmed %i s after its failover sends %j', async (seconds, told) => {
    site.kill('db1');
    site.primary = 'db3';
    site.confirming = true;
    site.failovers = [record()];
    const down = now('down', { member: 'db1' });
    await site.pass(seconds);
    site.findings = [down];
    site.running.get('db3')?.observe(site.status('db3'));
    await site.pass(60);
    expect(site.told).toEqual(told);
  });

  it('names all that has ended in its all-clear', async () => {
    await show(30, now('down'), now('voter', { id: 'etcd.voter-down', member: null }));
    await show(60);
    expect(site.delivered[1]?.details).toContain(
      'All its findings have ended: slots.inactive on db2, etcd.voter-down.',
    );
  });

  it('waits for the cause of a failed backup', async () => {
    site.confirming = true;
    const failed = now('no backup', { ...ERROR, id: 'backup.failed' });
    await show(20, failed);
    await show(15, failed, now('permission', { severity: 'error' }));
    expect(site.told).toEqual(['open db2: permission']);
  });

  describe('of damaged data', () => {
    const damaged = () => now('damaged', { id: 'data.damaged', member: 'db1', severity: 'error' });

    it.each([30, 600])('ends with its warning after a repair of %i s', async (seconds) => {
      const damage = damaged();
      await show(5, damage);
      for (const name of NAMES) site.running.get(name)?.observe(site.status(name));
      await site.pass(2);
      site.primary = 'db3';
      site.failovers = [record()];
      await site.pass(seconds);
      await show(35);
      await show(120, now('repaired', { id: 'data.repaired', member: 'db1' }));
      expect(site.told).toEqual(['failover Failover from db1 to db3.', 'open db1: repaired']);
      await show(60);
      expect(site.told.slice(2)).toEqual(['cleared db1: repaired']);
    });

    it('is told although the primary stays', async () => {
      await show(31, damaged());
      expect(site.told).toEqual(['open db1: damaged']);
    });
  });

  it('has one all-clear when both sides of a cut have reported it', async () => {
    site.cutOff = 'db3';
    site.confirming = true;
    const down = now('down', { member: 'db3', id: 'failover.member-down' });
    site.ownFindings = { db1: [down], db2: [down], db3: [now('no primary', ERROR)] };
    await site.pass(90);
    site.cutOff = '';
    site.ownFindings = {};
    await site.pass(150);
    expect(site.told).toEqual(['open db3: down', `open ${ISOLATED}`, 'cleared db3: down']);
  });

  it('waits for a read of etcd on a member that reaches nobody', async () => {
    site.etcdReadAt = site.clock.wall().toISOString();
    site.brokenLinks = ['db3 db1', 'db3 db2', 'db1 db3', 'db2 db3'];
    site.primary = '';
    await site.pass(1);
    site.ownFindings = { db3: [now('no primary', ERROR)] };
    await site.pass(30);
    expect(site.told).toEqual([]);
    site.etcdReadAt = site.clock.wall().toISOString();
    await site.pass(30);
    expect(site.told).toEqual(['open no primary']);
  });

  it.each([[['db1 db2', 'db2 db1']], [['db2 db1', 'db3 db1']]])(
    'has one author while the links %j are broken',
    async (links) => {
      site.brokenLinks = links;
      await site.pass(15);
      site.ownFindings = Object.fromEntries(NAMES.map((name) => [name, [finding(`of ${name}`)]]));
      await site.pass(300);
      expect(site.told).toEqual([`open of ${links.includes('db1 db2') ? 'db3' : 'db2'}`]);
    },
  );
});
