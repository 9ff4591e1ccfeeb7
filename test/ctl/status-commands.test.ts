/** What is printed is, byte for byte, what a real patronictl 4.1.4 printed of the same keys. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { Scene } from './scene.ts';

const recorded = readFileSync(join(import.meta.dirname, 'fixtures', 'patronictl.txt'), 'utf8');

/** The lines below `$ patronictl COMMAND`. */
function recording(command: string): string {
  const [, after = ''] = recorded.split(`$ patronictl ${command}\n`);
  return `${after.split('\n$ patronictl')[0]?.replace(/\n$/, '')}\n`;
}

describe('as patronictl prints it', () => {
  it.each([
    'list',
    'list -f json',
    'list -f yaml',
    'list -f tsv',
    'topology',
    'history',
    'show-config',
    'dsn',
  ])('%s', async (command) => {
    const scene = await Scene.of();
    const said = await scene.said(...command.split(' '));
    expect(said.trimEnd()).toBe(recording(command).trimEnd());
  });

  it.each(['list', 'history', 'topology'])('%s after a switchover', async (command) => {
    const scene = await Scene.of('etcd-after-switchover.txt');
    expect(await scene.said(command)).toBe(recording(`${command} (after the switchover)`));
  });

  it('every column with -e', async () => {
    const scene = await Scene.of();
    const [, , head] = (await scene.said('list', '-e')).split('\n');
    expect(head).toBe(recording('list -e').split('\n')[2]);
  });
});

describe('a list', () => {
  it('has columns for what members have to say, one line for each part of it', async () => {
    const scene = await Scene.of();
    await scene.change('members/n2', {
      pending_restart: true,
      pending_restart_reason: {
        max_connections: { old_value: '60', new_value: '70' },
        archive_command: { old_value: 'x'.repeat(60), new_value: 'y' },
      },
      scheduled_restart: { schedule: '2027-01-01T03:00:00+00:00', postgres_version: '15.9' },
      tags: { clonefrom: true, replicatefrom: 'n3' },
    });
    const lines = (await scene.said('list')).split('\n');
    const cells = (line = ''): string[] =>
      line
        .split('|')
        .slice(10, -1)
        .map((cell) => cell.trim());
    expect(cells(lines[1])).toEqual([
      'Pending restart',
      'Pending restart reason',
      'Scheduled restart',
      'Tags',
    ]);
    const n2 = lines.findIndex((line) => line.startsWith('| n2'));
    expect(cells(lines[n2])).toEqual([
      '*',
      'max_connections: 60->70',
      '2027-01-01T03:00:00+00:00 if version < 15.9',
      'clonefrom: true',
    ]);
    expect(cells(lines[n2 + 1])).toEqual([
      '',
      'archive_command: [hidden - too long]',
      '',
      'replicatefrom: n3',
    ]);
    expect(lines[n2 + 2]).toBe(lines[2]);
    const names = (await scene.said('topology')).split('\n').map((line) => line.slice(0, 10));
    expect(names.filter((name) => /n\d/.test(name))).toEqual(
      ['| n1     |', '| + n3   |', '|   + n2 |'].map((name) => name.slice(0, 10)),
    );
  });

  it('names a missing member below the table, unless it was removed', async () => {
    const scene = await Scene.of();
    const members = ['n1', 'n4', 'n5'].map((name) => ({
      name,
      host: null,
      port: null,
      apiUrl: null,
    }));
    await scene.put('tenure/expected', JSON.stringify({ members, removed: ['n5'] }));
    expect((await scene.said('list')).match(/Missing: n./g)).toEqual(['Missing: n4']);
    expect(await scene.said('list', '-f', 'tsv')).not.toContain('n4');
  });

  it('says that the cluster is paused, and what is scheduled', async () => {
    const scene = await Scene.of();
    await scene.change('config', { pause: true });
    const at = '2027-01-01T03:00:00+00:00';
    await scene.put('failover', JSON.stringify({ leader: 'n1', member: 'n2', scheduled_at: at }));
    expect((await scene.said('list')).split('\n').slice(-5, -1)).toEqual([
      ' Maintenance mode: on',
      ` Switchover scheduled at: ${at}`,
      '                    from: n1',
      '                      to: n2',
    ]);
  });

  it('shows how far a member of an older Patroni is, which publishes one position', async () => {
    const scene = await Scene.of();
    const old = { conn_url: 'postgres://10.0.0.2/postgres', state: 'running', role: 'replica' };
    await scene.put('members/n2', JSON.stringify({ ...old, xlog_location: 0x4000000 }));
    const rows = (await scene.said('list', '-f', 'tsv')).split('\n');
    expect(rows[2]?.split('\t').slice(6)).toEqual(['0/4000000', '0', 'unknown', '']);
  });

  it('names the port only where it says more than the host', async () => {
    const scene = await Scene.of();
    const hosts = async (...addresses: string[]): Promise<unknown[]> => {
      for (const [index, address] of addresses.entries())
        await scene.change(`members/n${index + 1}`, { conn_url: `postgres://${address}/postgres` });
      return JSON.parse(await scene.said('list', '-f', 'json')).map(
        (row: { Host: string }) => row.Host,
      );
    };
    expect(await hosts('a:5432', 'b:5432', 'c')).toEqual(['a', 'b', 'c']);
    expect(await hosts('a:5432', 'a:5432', 'c')).toEqual(['a:5432', 'a:5432', 'c:5432']);
    expect(await hosts('a:5432', 'b:5433', 'c')).toEqual(['a:5432', 'b:5433', 'c:5432']);
  });

  it('leaves nobody out of the tree, and frames names of any letters', async () => {
    const scene = await Scene.of();
    await scene.change('members/n2', { tags: { replicatefrom: 'n3' } });
    await scene.change('members/n3', { tags: { replicatefrom: 'n2' } });
    await scene.change('members/🐘', { state: 'running', role: 'replica' });
    const lines = (await scene.said('topology')).trimEnd().split('\n');
    expect(lines.map((line) => line.split('|')[1]?.trim()).slice(3, -1)).toEqual([
      'n1',
      '+ 🐘',
      '+ n2',
      '+ n3',
    ]);
    // A terminal gives the emoji two columns.
    expect(new Set(lines.map((line) => line.replace('🐘', '..').length)).size).toBe(1);
  });
});

describe('dsn', () => {
  it.each([
    ['', 5601],
    ['-r replica', 5602],
    ['-r any', 5601],
    ['-r primary', 5601],
    ['-m n3', 5603],
  ])('%s', async (options, port) => {
    const scene = await Scene.of();
    const words = options.split(' ').filter(Boolean);
    expect(await scene.said('dsn', ...words)).toBe(`host=127.0.0.1 port=${port}\n`);
  });

  it('knows the leader of a standby cluster, which is no primary', async () => {
    const scene = await Scene.of();
    await scene.change('members/n1', { role: 'standby_leader' });
    for (const role of ['leader', 'standby-leader'])
      expect(await scene.said('dsn', '-r', role)).toContain('port=5601');
    await expect(scene.run('dsn', '-r', 'primary')).rejects.toThrow('suitable member');
  });

  it('is of nobody who is not there, and of one member', async () => {
    const scene = await Scene.of();
    for (const options of [
      ['-m', 'n9'],
      ['-r', 'standby-leader'],
    ])
      await expect(scene.run('dsn', ...options)).rejects.toThrow('Can not find a suitable member');
    const both = scene.run('dsn', '-m', 'n1', '-r', 'any');
    await expect(both).rejects.toThrow('mutually exclusive');
  });
});

describe('why', () => {
  it('shows what each daemon decided last, and who says nothing', async () => {
    const scene = await Scene.of();
    const state = { state: 'running', role: 'primary' };
    scene.reply = (member) => {
      if (member === 'n2') return new Error('no answer in 5000 ms');
      const tenure = { rule: 'lead.steady', why: 'it leads', job: null };
      return { text: JSON.stringify(member === 'n1' ? { ...state, tenure } : state) };
    };
    expect((await scene.said('why', '-f', 'tsv')).split('\n').slice(1, -1)).toEqual([
      'n1\tprimary\trunning\tlead.steady\tit leads',
      'n2\treplica\tunknown\t\tno answer: no answer in 5000 ms',
      'n3\tprimary\trunning\t\tnot available: this member runs Patroni',
    ]);
    await expect(scene.run('why', 'bench', 'n9')).rejects.toThrow('n9 is not a member');
  });

  it('takes the forecast from a member that can read etcd, or calls it unknown', async () => {
    const scene = await Scene.of();
    scene.reply = (member, request) => {
      if (request === 'GET patroni') return { text: '{"tenure": {}}' };
      const reachable = member !== 'n1';
      const members = [{ name: 'n3', promotion: { eligible: false, reason: 'it lags' } }];
      const failoverCandidate = reachable ? 'n2' : null;
      return {
        text: JSON.stringify({ scope: 'bench', etcd: { reachable }, failoverCandidate, members }),
      };
    };
    expect(await scene.said('why')).toContain('candidate: n2\n  n3 is not eligible: it lags\n');
    expect(await scene.said('why', 'n1')).toContain('candidate: n2');
    const { reply } = scene;
    scene.reply = (name, request) => (name === 'n1' ? reply(name, request) : new Error('refused'));
    expect(await scene.said('why', 'n1')).toMatch(/candidate: unknown\n$/);
  });

  it.each([
    [false, 'Takeover: possible (takeover_after 1000 ms)\nWarning: No quorum would be left.\n'],
    [true, 'Takeover: possible (takeover_after 1000 ms)\n'],
  ])('ends with a warning unless the loss of a machine is survived: %s', async (survives, end) => {
    const scene = await Scene.of();
    const status = {
      scope: 'bench',
      etcd: { reachable: true },
      failoverCandidate: 'n2',
      members: [],
      takeover: { afterMs: 1000, obstacle: null },
      health: {
        summary: { survivesMachineLoss: survives, resilience: 'No quorum would be left.' },
      },
    };
    scene.reply = (_, request) => ({
      text: JSON.stringify(request === 'GET patroni' ? { tenure: {} } : status),
    });
    expect((await scene.said('why')).split('Failover candidate: n2\n')[1]).toBe(end);
  });

  it('says of a job that failed what has not been said', async () => {
    const scene = await Scene.of();
    const job = { kind: 'start', outcome: { ok: false, why: 'no memory' } };
    const reasons: Record<string, string> = { n1: 'starting failed (no memory)', n2: 'it waits' };
    scene.reply = (member) => {
      const tenure = { rule: 'r', why: reasons[member], job };
      return { text: JSON.stringify({ state: 'stopped', role: 'replica', tenure }) };
    };
    const said = await scene.said('why', '-f', 'tsv', 'n1', 'n2');
    expect(said).toContain('\tstarting failed (no memory)\n');
    expect(said).toContain('\tit waits (the last start failed: no memory)\n');
  });
});

describe('why, while there is work on PostgreSQL', () => {
  const clone = { kind: 'clone', phase: 'copying', outcome: null };
  it.each([
    ['follow.steady', 'it follows', clone, 'it follows (clone in progress: copying)'],
    ['blind.busy', 'cloning without etcd', clone, 'cloning without etcd'],
    [
      'busy.wait',
      'clone from n1 in progress: copying',
      clone,
      'clone from n1 in progress: copying',
    ],
  ])('%s: %s', async (rule, why, job, expected) => {
    const scene = await Scene.of();
    const tenure = { rule, why, job };
    scene.reply = () => ({ text: JSON.stringify({ state: 'stopped', role: 'replica', tenure }) });
    const said = await scene.said('why', 'n2', '-f', 'tsv');
    expect(said.trimEnd().split('\t').at(-1)).toBe(expected);
  });
});

describe('list -w', () => {
  it('goes on while the store is away, until somebody ends it', async () => {
    const scene = await Scene.of();
    const rounds = ['store away', 'store back', 'enough'];
    const { store } = scene.session;
    const read = vi.spyOn(store, 'read').mockRejectedValueOnce(new Error('no etcd'));
    scene.person.clear = () => {
      if (rounds.shift() === 'enough') throw new Error('enough');
    };
    const watching = scene.run('list', '-w', '5');
    const ticking = setInterval(() => scene.clock.advance(5000), 1);
    await expect(watching.finally(() => clearInterval(ticking))).rejects.toThrow('enough');
    expect(read).toHaveBeenCalledTimes(3);
    expect(scene.person.warnings).toEqual(['Error: no etcd']);
    expect(scene.person.output.match(/\+ Cluster: bench/g)).toHaveLength(1);
    await expect(scene.run('list', '-w', 'often')).rejects.toThrow(
      'Expected a positive number of seconds.',
    );
  });

  it('ends when nobody reads any more', async () => {
    const scene = await Scene.of();
    scene.person.lost = async () => new Error('broken pipe');
    expect(await scene.run('list', '-W')).toBe(0);
  });
});
