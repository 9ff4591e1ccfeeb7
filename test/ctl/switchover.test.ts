/** `switchover` and `failover`: what is asked, what is sent, and what happens when nobody answers. */
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it, vi } from 'vitest';
import { Scene } from './scene.ts';

const body = (request: string | undefined): unknown => JSON.parse(request?.split(' ')[3] ?? '{}');

describe('a switchover', () => {
  it('asks what patronictl asks, in its order, and prints the cluster before and after', async () => {
    const scene = await Scene.of();
    scene.reply = () => ({ text: 'Successfully switched over to "n3"' });
    scene.person.answers = ['', 'n3', '', 'y'];
    const said = await scene.said('switchover');
    expect(scene.person.questions).toEqual([
      'Primary [n1]',
      "Candidate ['n2', 'n3'] []",
      expect.stringMatching(
        /^When should the switchover take place \(e\.g\. \d{4}-\d\d-\d\dT\d\d:\d\d \) {2}\[now\]$/,
      ),
      'Are you sure you want to switchover cluster bench, demoting current leader n1?',
    ]);
    expect(scene.requests).toHaveLength(1);
    expect(scene.requests[0]).toMatch(/^n1 POST switchover /);
    expect(body(scene.requests[0])).toEqual({ leader: 'n1', candidate: 'n3', scheduled_at: null });
    expect(said.split('\n')[0]).toBe('Current cluster topology');
    expect(said).toMatch(
      /\n\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d+ Successfully switched over to "n3"\n/,
    );
    expect(said.match(/\+ Cluster: bench/g)).toHaveLength(2);
  });

  it('asks nothing with --force', async () => {
    const scene = await Scene.of();
    expect(await scene.run('switchover', 'bench', '--force')).toBe(0);
    expect(scene.person.questions).toEqual([]);
    expect(body(scene.requests[0])).toEqual({ leader: 'n1', candidate: null, scheduled_at: null });
  });

  it('is not begun without a yes', async () => {
    const scene = await Scene.of();
    scene.person.answers = ['n'];
    const args = ['switchover', '--leader', 'n1', '--candidate', 'n2', '--scheduled', 'now'];
    await expect(scene.run(...args)).rejects.toThrow('Aborting switchover');
    expect(scene.requests).toEqual([]);
  });

  it('is scheduled with a zone, that of this machine where none is given', async () => {
    const scene = await Scene.of();
    for (const [at, sent] of [
      ['2027-01-01T03:00+02:00', '2027-01-01T03:00:00+02:00'],
      ['2027-01-01T03:00', /^2027-01-01T03:00:00[+-]\d\d:\d\d$/],
    ] as const) {
      scene.requests.length = 0;
      await scene.run('switchover', '--force', '--scheduled', at);
      const { scheduled_at: found } = body(scene.requests[0]) as { scheduled_at: string };
      expect(found).toEqual(typeof sent === 'string' ? sent : expect.stringMatching(sent));
      if (typeof sent !== 'string') expect(Date.parse(found)).toBe(new Date(at).getTime());
    }
    const wrong = scene.run('switchover', '--force', '--scheduled', 'tomorrow');
    await expect(wrong).rejects.toThrow('Unable to parse scheduled timestamp (tomorrow)');
    await scene.change('config', { pause: true });
    const paused = scene.run('switchover', '--force', '--scheduled', '2027-01-01T03:00Z');
    await expect(paused).rejects.toThrow("Can't schedule switchover in the paused state");
  });

  it.each([
    [['--leader', 'n2'], 'Member n2 is not the leader of cluster bench, n1 is'],
    [['--candidate', 'n1'], 'Member n1 is already the leader of cluster bench'],
    [['--candidate', 'n9'], 'Member n9 does not exist in cluster bench'],
  ])('%j is refused before anybody is asked', async (options, why) => {
    const scene = await Scene.of();
    await expect(scene.run('switchover', '--force', ...options)).rejects.toThrow(why);
    expect(scene.requests).toEqual([]);
  });

  it('leaves members out that must not lead', async () => {
    const scene = await Scene.of();
    for (const name of ['n2', 'n3'])
      await scene.change(`members/${name}`, { tags: { nofailover: true } });
    await expect(scene.run('switchover', '--force')).rejects.toThrow(
      'No candidates found to switchover to',
    );
  });

  it('that a member refuses is shown with its reason, and is exit code 1', async () => {
    const scene = await Scene.of();
    scene.reply = () => ({ status: 412, text: 'no good candidates', why: 'n2 is behind' });
    expect(await scene.run('switchover', '--force')).toBe(1);
    expect(scene.person.output).toContain(
      'Switchover failed, details: 412, no good candidates: n2 is behind\n',
    );
  });

  it.each([
    { text: 'Switched over to "n2" instead of "n3"' },
    { status: 503, text: 'Switchover status unknown' },
    { status: 503, text: 'Switchover failed', why: 'n3 has not caught up' },
    new Error('connect ECONNREFUSED'),
  ])('that ends with %o is exit code 1', async (reply) => {
    const scene = await Scene.of();
    scene.reply = (_member, request) => (request.startsWith('POST') ? reply : {});
    expect(await scene.runToEnd('switchover', '--force', '--candidate', 'n3')).toBe(1);
  });

  it.each([
    ['n3', 0, 'n3 is promoted\n'],
    ['n2', 1, 'n2 is promoted instead of n3\n'],
  ])('that went through etcd waits for its outcome: %s leads', async (name, code, line) => {
    const scene = await Scene.of();
    scene.reply = () => new Error('connect ECONNREFUSED');
    const running = scene.runToEnd('switchover', '--force', '--candidate', 'n3');
    while ((await scene.value('failover')) === undefined) await setImmediate();
    await scene.put('leader', name);
    await scene.change(`members/${name}`, { role: 'primary' });
    expect(await running).toBe(code);
    expect(scene.person.output).toContain(line);
  });

  it('is left in the store when the leader gives no answer', async () => {
    const scene = await Scene.of();
    scene.reply = () => new Error('connect ECONNREFUSED');
    await scene.runToEnd('switchover', '--force', '--candidate', 'n3');
    expect(scene.person.output).toContain(
      'Could not switchover using Patroni api, falling back to DCS',
    );
    expect(JSON.parse((await scene.value('failover')) ?? '')).toEqual({
      requested_by: expect.stringContaining('(tenurectl, through etcd)'),
      leader: 'n1',
      member: 'n3',
    });
  });

  it('is not sent to a leader that stands still, nor called done', async () => {
    const scene = await Scene.of();
    scene.reply = (_member, request) =>
      request === 'GET patroni' ? new Error('no answer in 5000 ms') : {};
    expect(await scene.runToEnd('switchover', '--force')).toBe(1);
    expect(scene.requests).toEqual([]);
    expect(JSON.parse((await scene.value('failover')) ?? '')).toEqual({
      leader: 'n1',
      requested_by: expect.stringContaining('(tenurectl, through etcd)'),
    });
  });

  it('is not begun twice when only its answer was lost', async () => {
    const scene = await Scene.of();
    scene.reply = async () => {
      await scene.put('leader', 'n3');
      return new Error('the connection ended without an answer');
    };
    await scene.runToEnd('switchover', '--force');
    expect(scene.person.output).toContain('n3 is now the leader');
    expect(await scene.value('failover')).toBeUndefined();
  });

  it('is not called scheduled when another one leads by the time that the store is asked', async () => {
    const scene = await Scene.of();
    scene.reply = async () => {
      await scene.put('leader', 'n3');
      return new Error('connect ECONNREFUSED');
    };
    const args = ['switchover', '--force', '--scheduled', '2027-01-01T03:00Z'];
    expect(await scene.run(...args)).toBe(1);
    expect(scene.person.output).toContain(
      'Switchover failed, details: not scheduled, because the leader has changed',
    );
  });

  it('whose request has arrived is in progress, whatever became of the answer', async () => {
    const scene = await Scene.of();
    const asked = (request: object) => async () => {
      await scene.put('failover', JSON.stringify(request));
      return new Error('the connection ended without an answer');
    };
    const args = ['switchover', '--force', '--candidate', 'n2'];
    scene.reply = asked({ leader: 'n1', member: 'n2' });
    expect(await scene.runToEnd(...args)).toBe(1);
    expect(scene.person.output).toContain(
      ' Switchover is in progress, although the request got no response: ',
    );
    scene.reply = asked({ leader: 'n1', member: 'n3' });
    expect(await scene.run(...args)).toBe(1);
    expect(scene.person.output).toContain('another switchover or failover is already in progress');
  });

  it('that is done stays done when the cluster cannot be shown afterwards', async () => {
    const scene = await Scene.of();
    const { store } = scene.session;
    scene.reply = () => {
      vi.spyOn(store, 'read').mockRejectedValueOnce(new Error('no etcd'));
      return {};
    };
    expect(await scene.run('switchover', '--force')).toBe(0);
    expect(scene.person.warnings).toEqual(['Could not read the cluster state from etcd: no etcd']);
  });

  it('is not begun at once because the variable with its time was empty', async () => {
    const scene = await Scene.of();
    const run = scene.run('switchover', '--force', '--scheduled', '');
    await expect(run).rejects.toThrow('Unable to parse scheduled timestamp ()');
    expect(scene.requests).toEqual([]);
  });
});

describe('a failover', () => {
  it('needs a candidate', async () => {
    const scene = await Scene.of();
    const why = 'Failover could be performed only to a specific candidate';
    await expect(scene.run('failover', '--force')).rejects.toThrow(why);
  });

  it('to a member that may not have everything is asked about once more', async () => {
    const scene = await Scene.of();
    scene.person.answers = ['n2', 'y', 'y'];
    await scene.run('failover');
    expect(scene.person.questions.slice(1)).toEqual([
      'Are you sure you want to failover to the asynchronous node n2?',
      'Are you sure you want to failover cluster bench, demoting current leader n1?',
    ]);
    expect(scene.requests[0]).toMatch(/^n1 POST failover /);
    expect(body(scene.requests[0])).toMatchObject({ leader: null, candidate: 'n2' });
  });

  it('cannot be scheduled, and is not begun at once instead', async () => {
    const scene = await Scene.of();
    const args = ['--candidate', 'n3', '--force', '--scheduled', '2027-01-01T03:00Z'];
    await expect(scene.run('failover', ...args)).rejects.toThrow("Failover can't be scheduled");
    expect(scene.requests).toEqual([]);
    await scene.run('failover', '--leader', 'n1', ...args);
    expect(body(scene.requests[0])).toMatchObject({ scheduled_at: '2027-01-01T03:00:00+00:00' });
  });

  it('is a switchover when the leader is named', async () => {
    const scene = await Scene.of();
    await scene.run('failover', '--master', 'n1', '--candidate', 'n3', '--force');
    expect(scene.requests[0]).toMatch(/^n1 POST switchover /);
  });

  it('without a leader is asked of the candidate', async () => {
    const scene = await Scene.of();
    await scene.put('leader', '');
    await scene.run('failover', '--candidate', 'n3', '--force');
    expect(scene.requests[0]).toMatch(/^n3 POST failover /);
  });
});
