/** Results of the status query that need interpretation. */
import { expect, it } from 'vitest';
import { parseFacts } from '../../../src/postgres/probe/facts.ts';

const STANDBY = {
  ...{ recovery: true, version: 150_018, started: '2026-12-20 12:00:00+00:00', walFile: null },
  ...{ current: null, received: '0/3000000', replayed: '0/3027908', replayedAt: null },
  ...{ paused: false, checksums: 'on', hints: 'on', system: '7000000000000000001' },
  checkpoint: { lsn: '0/2000060', redo: '0/2000028', timeline: 1 },
  minimum: { lsn: '0/3027908', timeline: 1 },
  ...{ receiver: null, senders: [], slots: [], follows: true, synchronous: '' },
  ...{ waiting: [], restart: [] },
};

it('a standby whose new walreceiver reports the segment start has received at least what it replayed', () => {
  const { sql } = parseFacts(JSON.stringify(STANDBY));
  expect(sql).toMatchObject({ receiveLsn: 0x3027908, replayLsn: 0x3027908 });
});

it('a standby that replays from an archive alone has received nothing', () => {
  const { sql } = parseFacts(JSON.stringify({ ...STANDBY, received: null }));
  expect(sql).toMatchObject({ receiveLsn: null, replayLsn: 0x3027908 });
});
