/** What is asked of members, and what changes the cluster's keys. */
import { describe, expect, it, vi } from 'vitest';
import { drive } from './maintenance/drive.ts';
import { Scene } from './scene.ts';

describe('restart', () => {
  it('asks when, whether and where, and begins with the replicas', async () => {
    const scene = await Scene.of();
    scene.person.answers = ['', 'y', '99.1'];
    expect(await scene.run('restart', 'bench')).toBe(0);
    expect(scene.person.questions).toEqual([
      expect.stringMatching(/^When should the restart take place \(e\.g\. .*\) {2}\[now\]$/),
      'Are you sure you want to restart members n1, n2, n3?',
      'Restart if the PostgreSQL version is less than provided (e.g. 9.5.2)  []',
    ]);
    const request = 'POST restart {"postgres_version":"99.1"}';
    expect(scene.requests).toEqual([`n2 ${request}`, `n3 ${request}`, `n1 ${request}`]);
    expect(scene.person.output).toContain('Success: restart on member n1\n');
  });

  it('is for the members and the role that were named, with every condition', async () => {
    const scene = await Scene.of();
    const args = ['--force', '--role', 'replica', '--pending', '--timeout', '5min'];
    await scene.run('restart', 'bench', 'n1', 'n3', ...args);
    // With the role: by now it may be the leader.
    expect(scene.requests).toEqual([
      'n3 POST restart {"role":"replica","restart_pending":true,"timeout":"5min"}',
    ]);
    const nobody = scene.run('restart', 'bench', 'n1', '--force', '--role', 'replica');
    await expect(nobody).rejects.toThrow('No replica among provided members');
    const stranger = scene.run('restart', 'bench', 'n3', 'n9', '--force');
    await expect(stranger).rejects.toThrow('n9 is not a member of cluster bench');
    const version = scene.run('restart', 'bench', '--force', '--pg-version', 'new');
    await expect(version).rejects.toThrow('Invalid PostgreSQL version: found new');
  });

  it('of the leader waits until the replicas have published that they run with what is raised', async () => {
    const scene = await Scene.of();
    await scene.change('members/n2', { pending_restart: true });
    const done = scene.run('restart', 'bench', '--force');
    await vi.waitFor(() => expect(scene.requests).toHaveLength(2));
    scene.clock.advance(1000);
    await scene.change('members/n2', { pending_restart: false });
    expect(scene.requests).toHaveLength(2);
    const ticking = setInterval(() => scene.clock.advance(1000), 1);
    await done.finally(() => clearInterval(ticking));
    expect(scene.requests[2]).toMatch(/^n1 POST restart/);
  });

  it('of any member is of one', async () => {
    const scene = await Scene.of();
    await scene.run('restart', 'bench', '--force', '--any');
    expect(scene.requests).toHaveLength(1);
  });

  it('that is scheduled anew takes the place of the one before', async () => {
    const scene = await Scene.of();
    const replies = [{}, { status: 409 }, {}, { status: 202 }];
    scene.reply = () => replies.shift() ?? {};
    const at = '2027-01-01T03:00:00+00:00';
    const said = await scene.said('restart', 'bench', 'n2', '--force', '--scheduled', at);
    const request = `n2 POST restart {"schedule":"${at}"}`;
    expect(scene.requests).toEqual([request, 'n2 DELETE restart', request]);
    expect(said).toContain('Success: restart scheduled on member n2\n');
  });

  it('that is scheduled for the past leaves the one before', async () => {
    const scene = await Scene.of();
    await scene.change('members/n2', { scheduled_restart: { schedule: '2027-01-01T00:00:00Z' } });
    scene.reply = (_member, request) => (request === 'POST restart' ? { status: 422 } : {});
    await scene.run('restart', 'bench', 'n2', '--force', '--scheduled', '2020-01-01T03:00:00Z');
    expect(scene.requests).toEqual(['n2 POST restart {"schedule":"2020-01-01T03:00:00+00:00"}']);
  });

  it('is not asked of a member that gives no answer at all, but of the others', async () => {
    const scene = await Scene.of();
    scene.reply = (member) => (member === 'n2' ? new Error('no answer in 5000 ms') : {});
    expect(await scene.run('restart', 'bench', '--force')).toBe(1);
    expect(scene.requests).toEqual(['n3 POST restart {}', 'n1 POST restart {}']);
    expect(scene.person.output).toContain(
      'Failed: restart for member n2, status code=503, (no answer in 5000 ms)\n',
    );
  });

  it('goes no further when a member does not come up again: the leader would end as it did', async () => {
    const scene = await Scene.of();
    const failed = { status: 503, text: 'restart failed: could not map shared memory' };
    scene.reply = (member, request) => (`${member} ${request}` === 'n2 POST restart' ? failed : {});
    expect(await scene.run('restart', 'bench', '--force')).toBe(1);
    expect(scene.requests).toEqual(['n2 POST restart {}']);
    expect(scene.person.output).toContain('Not restarted: n3, n1, because n2 may be down');
    expect(await scene.run('restart', 'bench', 'n2', '--force')).toBe(1);
  });

  it('goes on after a member that has refused it, and stands as it did', async () => {
    const scene = await Scene.of();
    const text = 'restart conditions are not satisfied: n3 must be restarted first';
    scene.reply = (member, request) =>
      `${member} ${request}` === 'n2 POST restart' ? { status: 503, text } : {};
    expect(await scene.run('restart', 'bench', '--force', '--pending')).toBe(1);
    expect(scene.requests).toHaveLength(3);
  });

  it('with --pending has done its job if a member needs none', async () => {
    const scene = await Scene.of();
    const text = 'restart conditions are not satisfied';
    scene.reply = (_member, request) =>
      request === 'POST restart' ? { status: 503, text, why: 'no restart is pending' } : {};
    expect(await scene.run('restart', 'bench', 'n2', '--force', '--pending')).toBe(0);
    expect(scene.person.output).toContain(
      'Not needed: restart on member n2: no restart is pending',
    );
    expect(await scene.run('restart', 'bench', 'n2', '--force', '--role', 'replica')).toBe(1);
  });
});

describe('reload, reinit and flush', () => {
  it('reload says when it will be done', async () => {
    const scene = await Scene.of();
    scene.reply = () => ({ status: 202 });
    scene.person.answers = ['y'];
    expect(await scene.said('reload', 'bench', 'n2')).toContain(
      'Reload request received for member n2 and will be processed within 10 seconds\n',
    );
    expect(scene.person.questions).toEqual(['Are you sure you want to reload members n2?']);
  });

  it('reinit never takes all for none, and cancels what is in progress only when told to', async () => {
    const scene = await Scene.of();
    const nobody = scene.run('reinit', 'bench', '--force');
    await expect(nobody).rejects.toThrow('specify the members to reinitialize; choose from n2, n3');
    const leader = scene.run('reinit', 'bench', 'n1', 'n2', '--force');
    await expect(leader).rejects.toThrow('n1 is not a replica');
    expect(scene.requests).toEqual([]);
    scene.reply = () => ({ status: 503, text: 'restart already in progress' });
    scene.person.answers = ['n2', 'y', 'y'];
    await scene.run('reinit', 'bench', '--from-leader');
    expect(scene.person.questions.at(-1)).toBe('Do you want to cancel it and reinitialize anyway?');
    expect(scene.requests).toEqual([
      'n2 POST reinitialize {"force":false,"from_leader":true}',
      'n2 POST reinitialize {"force":true,"from_leader":true}',
    ]);
  });

  it.each([
    'Cluster has no leader',
    'the leader cannot be reached: no route to host',
    'n1 is not a primary yet',
    "n1 has system identifier 1, not the cluster's",
  ])('reinit names the way on without a source: %s', async (cause) => {
    const scene = await Scene.of();
    scene.reply = () => ({ status: 503, text: `${cause}, can not reinitialize` });
    await scene.run('reinit', 'bench', 'n2', '--force');
    expect(scene.person.output).toMatch(/data were kept.*tenurectl failover.*gives up/);
  });

  it('reinit --wait ends when another PostgreSQL runs there', async () => {
    const scene = await Scene.of();
    const states = ['running old', 'running old', 'creating replica', 'running new'];
    scene.reply = (_member, request) => {
      const [state, at] = (request.startsWith('GET') ? states.shift() : '')?.split(' ') ?? [];
      return { text: JSON.stringify({ state, postmaster_start_time: at }) };
    };
    const done = scene.run('reinit', 'bench', 'n2', '--force', '--wait');
    const ticking = setInterval(() => scene.clock.advance(2000), 1);
    await done.finally(() => clearInterval(ticking));
    expect(states).toEqual([]);
    expect(scene.person.output).toMatch(/\nReinitialize is completed on: n2\n$/);
  });

  it('reinit --wait and list show the progress of a clone', async () => {
    const scene = await Scene.of();
    const phase = 'copying: 40 %, about 9 s left';
    const copying = {
      state: 'creating replica',
      tenure: { version: '1', job: { phase, outcome: null } },
    };
    const states = [{}, copying, copying, { state: 'running', postmaster_start_time: 'new' }];
    scene.reply = (_member, request) =>
      request.startsWith('GET') ? { text: JSON.stringify(states.shift() ?? copying) } : {};
    const said = scene.said('reinit', 'bench', 'n2', '--force', '--wait');
    const ticking = setInterval(() => scene.clock.advance(2000), 1);
    expect(await said.finally(() => clearInterval(ticking))).toContain(
      `on: n2\nn2: ${phase}\nReinitialize is completed`,
    );
    await scene.change('members/n2', copying);
    expect((await scene.said('list')).match(/Progress.*/g)).toEqual([`Progress of n2: ${phase}`]);
    expect(await scene.said('list', '-f', 'json')).not.toContain(phase);
    await scene.change('members/n2', { ...copying, state: 'stopped' });
    expect(await scene.said('list'), 'during a rewind').toContain(phase);
  });

  it('reinit --wait says why a copy is not made', async () => {
    const scene = await Scene.of();
    const failed = (why: string) => ({ kind: 'reinitialize', outcome: { ok: false, why } });
    const stopped = (job: object | null) => ({ state: 'stopped', tenure: { job } });
    const states: object[] = [
      stopped(failed('of last week')),
      stopped(failed('of last week')),
      stopped(null),
      stopped(failed('no space left on device')),
      stopped(failed('no space left on device')),
      { state: 'running', postmaster_start_time: 'new' },
    ];
    scene.reply = (_member, request) =>
      request.startsWith('GET') ? { text: JSON.stringify(states.shift()) } : {};
    const done = scene.run('reinit', 'bench', 'n2', '--force', '--wait');
    const ticking = setInterval(() => scene.clock.advance(2000), 1);
    await done.finally(() => clearInterval(ticking));
    expect(scene.person.warnings).toEqual([
      'n2: the last reinitialize failed: no space left on device',
    ]);
  });

  /** Runs `reinit --wait` on members with Tenure, whose PostgreSQL starts again in any case. */
  async function reinitWith(after: Record<string, { incarnation: string; clone_error?: string }>) {
    const scene = await Scene.of();
    const names = Object.keys(after);
    for (const name of names)
      await scene.change(`members/${name}`, { tenure: { version: '1', incarnation: 'old' } });
    const asked = new Set<string>();
    scene.reply = async (name, request) => {
      if (request.startsWith('POST')) asked.add(name);
      if (!asked.has(name)) return { text: '{"state":"running","postmaster_start_time":"old"}' };
      const job = { kind: 'start', outcome: { ok: true, why: '' } };
      const tenure = { version: '1', job, ...after[name] };
      await scene.change(`members/${name}`, { tenure });
      return { text: JSON.stringify({ state: 'running', postmaster_start_time: 'new', tenure }) };
    };
    const result = await drive(scene, scene.run('reinit', 'bench', ...names, '--force', '--wait'));
    return { result, completed: scene.person.output.match(/(?<=completed on: ).*/g) };
  }

  it('reinit --wait fails for each member that has started on its former data', async () => {
    const failed = { incarnation: 'old', clone_error: 'Permission denied' };
    expect(await reinitWith({ n2: failed, n3: { incarnation: 'new' } })).toEqual({
      result: expect.stringMatching(
        /n2 was not reinitialized, and runs on its former data: Permission denied$/,
      ),
      completed: ['n3'],
    });
    // An earlier release, or a daemon that was restarted during the clone, reports no cause.
    expect(await reinitWith({ n2: { incarnation: 'old' }, n3: failed })).toEqual({
      result: expect.stringMatching(
        /n2 was not reinitialized.*see its log; n3 was not reinitialized/,
      ),
      completed: null,
    });
  });

  it('flush withdraws scheduled restarts and switchovers', async () => {
    const scene = await Scene.of();
    await scene.change('members/n2', { scheduled_restart: { schedule: '2027-01-01T00:00:00Z' } });
    const restarts = await scene.said('flush', 'bench', 'n2', 'n3', 'restart', '--force');
    expect(scene.requests.splice(0)).toEqual(['n2 DELETE restart']);
    expect(restarts).toContain('No scheduled restart for member n3\n');
    expect(await scene.said('flush', 'bench', 'switchover')).toBe(
      'No pending scheduled switchover\n',
    );
    await scene.put('failover', '{"leader":"n1","scheduled_at":"2027-01-01T00:00:00Z"}');
    scene.reply = (member) => (member === 'n1' ? new Error('gone') : { text: 'deleted' });
    expect(await scene.said('flush', 'bench', 'switchover')).toBe('Success: deleted\n');
    expect(scene.requests.splice(0)).toEqual(['n1 DELETE switchover', 'n2 DELETE switchover']);
    scene.reply = () => new Error('gone');
    await scene.run('flush', 'bench', 'switchover');
    expect(await scene.value('failover')).toBe('{}');
  });
});

describe('pause', () => {
  it('is asked of the leader first, and waits wait until every member has applied the change', async () => {
    const scene = await Scene.of('etcd-after-switchover.txt');
    scene.reply = async (member) => {
      if (member === 'n3') return new Error('gone');
      for (const name of ['n1', 'n2', 'n3']) await scene.change(`members/${name}`, { pause: true });
      return {};
    };
    const said = await scene.said('pause', '--wait');
    expect(scene.requests).toEqual(
      ['n3', 'n1'].map((name) => `${name} PATCH config {"pause":true}`),
    );
    expect(said).toBe(
      "'pause' request sent, waiting until it is recognized by all nodes\nSuccess: cluster management is paused\n",
    );
    await expect(scene.run('resume')).rejects.toThrow('Cluster is not paused');
  });

  it('that is written is not called failed because the store is away for a moment', async () => {
    const scene = await Scene.of();
    const { store } = scene.session;
    scene.reply = async () => {
      for (const name of ['n1', 'n2', 'n3']) await scene.change(`members/${name}`, { pause: true });
      vi.spyOn(store, 'read').mockRejectedValueOnce(new Error('no etcd'));
      return {};
    };
    expect(await scene.runToEnd('pause', '--wait')).toBe(0);
  });

  it('names the members that did not hear of it in time', async () => {
    const scene = await Scene.of();
    scene.reply = async () => {
      for (const name of ['n1', 'n2']) await scene.change(`members/${name}`, { pause: true });
      return {};
    };
    expect(await scene.runToEnd('pause', '--wait')).toBe(1);
    expect(scene.person.output).toContain("n3 members didn't recognized pause state");
  });
});

describe('remove', () => {
  it('needs the name, the sentence and the leader, then deletes every key', async () => {
    const scene = await Scene.of();
    const answers = ['bench', 'Yes I am aware', 'n1'];
    for (const [index, why] of ['do not match', 'exactly type', 'current leader'].entries()) {
      scene.person.answers = answers.with(index, 'no');
      await expect(scene.run('remove', 'bench')).rejects.toThrow(why);
    }
    expect(await scene.value('leader')).toBe('n1');
    for (let number = 0; number < 150; number += 1) await scene.put(`tenure/x${number}`, '');
    scene.person.answers = answers;
    await scene.run('remove', 'bench');
    for (const key of ['leader', 'config', 'initialize', 'members/n2', 'tenure/x99'])
      expect(await scene.value(key)).toBeUndefined();
  });

  it('removes nothing if a leader was elected while the questions were open', async () => {
    const scene = await Scene.of();
    await scene.put('leader', 'n2');
    const answers = ['bench', 'Yes I am aware', 'n2'];
    vi.spyOn(scene.person, 'ask').mockImplementation(async () => {
      await scene.put('leader', 'n3');
      return answers.shift() ?? '';
    });
    await expect(scene.run('remove', 'bench')).rejects.toThrow('n3 has become the leader');
    expect(await scene.value('config')).toBeDefined();
  });

  it.each(['', '/'])('of "%s" would be of every cluster', async (name) => {
    const scene = await Scene.of();
    scene.person.answers = [name, 'Yes I am aware', 'n1'];
    await expect(scene.run('remove', name)).rejects.toThrow('is not a valid cluster name');
  });
});
