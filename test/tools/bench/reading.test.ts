/** What the bench reads: its command line, /proc, etcd's metrics, what wrk says. */
import { once } from 'node:events';
import { execa } from 'execa';
import { describe, expect, it } from 'vitest';
import { BadDaemon, findDaemon, parseDaemon } from '../../../scripts/bench/daemons.ts';
import { growth, parseRequests } from '../../../scripts/bench/etcd-metrics.ts';
import { BadOption, parseOptions } from '../../../scripts/bench/options.ts';
import { ChildCounter, memory, parseStat, usage } from '../../../scripts/bench/proc.ts';
import { NotWrk, readWrk } from '../../../scripts/bench/wrk.ts';
import { CHECKOUT, commandWith } from '../../support/lab/index.ts';

describe('the command line', () => {
  it('has defaults', () => {
    expect(parseOptions([])).toMatchObject({ rounds: 5, idleSeconds: 60, ratio: false });
  });

  it.each([
    { args: ['--rows', 'sigterm,nonsense'], says: 'found nonsense; allowed: switchover,' },
    { args: ['--rounds', '0'], says: 'found "0"' },
    { args: ['--daemon', 'a=x', '--daemon', 'b=y', '--daemon', 'c=z'], says: 'found 3' },
    { args: ['--colour'], says: 'colour' },
  ])('refuses $args', ({ args, says }) => {
    expect(() => parseOptions(args)).toThrow(BadOption);
    expect(() => parseOptions(args)).toThrow(says);
  });

  it('takes rows in the order of the table', () => {
    expect(parseOptions(['--rows', 'health, sigterm'])).toMatchObject({
      rows: ['sigterm', 'health'],
    });
  });
});

describe('a daemon by command', () => {
  it('has a label and a program of this checkout', () => {
    expect(parseDaemon('ours=bin/tenure {config} --more')).toEqual({
      label: 'ours',
      command: [`${CHECKOUT}/bin/tenure`, '{config}', '--more'],
    });
    expect(parseDaemon('theirs=patroni {config}').command[0]).toBe('patroni');
  });

  it('gets its configuration where {config} stands, or last', () => {
    expect(commandWith(['x', '--file={config}', 'y'], 'c.yml')).toEqual(['x', '--file=c.yml', 'y']);
    expect(commandWith(['x', 'y'], 'c.yml')).toEqual(['x', 'y', 'c.yml']);
  });

  it('that is not there is refused with advice', async () => {
    await expect(findDaemon('patroni=no-such-program {config}')).rejects.toThrow(
      /cannot start no-such-program.*apt-get install/s,
    );
    expect(() => parseDaemon('bin/tenure')).toThrow(BadDaemon);
  });
});

describe('/proc', () => {
  it('is read past a command with blanks and parentheses', () => {
    const fields = '7 (a ) (b) S 1 1 1 0 -1 0 100 200 3 4 150 50 20 30 20 0 1 0 1';
    expect(parseStat(fields)).toEqual({ cpuSeconds: 2.5, childFaults: 204 });
  });

  it('tells about this very process', () => {
    expect(usage(process.pid).cpuSeconds).toBeGreaterThan(0);
    const { rss, pss, anonymous } = memory(process.pid);
    expect(rss).toBeGreaterThan(10);
    expect(pss).toBeGreaterThan(0);
    expect(pss).toBeLessThanOrEqual(rss);
    expect(anonymous).toBeGreaterThan(0);
    expect(anonymous).toBeLessThan(rss);
  });

  it('counts a child that ends', async () => {
    const shell = execa('sh', ['-c', 'read go; env true; echo ended; read go']);
    const counter = new ChildCounter(Number(shell.pid));
    shell.stdin.write('\n');
    await once(shell.stdout, 'data');
    const ended = counter.stop();
    shell.stdin.end('\n');
    await shell;
    expect(ended).toBe(1);
  });
});

describe("etcd's metrics", () => {
  const text = [
    'grpc_server_handled_total{grpc_code="OK",grpc_method="Range",grpc_service="etcdserverpb.KV",grpc_type="unary"} 5',
    'grpc_server_handled_total{grpc_code="Canceled",grpc_method="Range",grpc_service="etcdserverpb.KV",grpc_type="unary"} 1',
    'grpc_server_handled_total{grpc_code="OK",grpc_method="LeaseKeepAlive",grpc_service="etcdserverpb.Lease",grpc_type="bidi_stream"} 2',
    'grpc_server_msg_received_total{grpc_method="LeaseKeepAlive",grpc_service="etcdserverpb.Lease",grpc_type="bidi_stream"} 9',
    'grpc_server_started_total{grpc_method="Range",grpc_service="etcdserverpb.KV",grpc_type="unary"} 100',
  ].join('\n');

  it('count requests by method, and the messages of streams that are still open', () => {
    expect(Object.fromEntries(parseRequests(text))).toEqual({ Range: 6, LeaseKeepAlive: 9 });
  });

  it('are compared without methods that were not used', () => {
    const before = new Map([['Range', 6]]);
    const after = new Map([
      ['Range', 6],
      ['Txn', 3],
    ]);
    expect(Object.fromEntries(growth(before, after))).toEqual({ Txn: 3 });
  });
});

describe('what wrk says', () => {
  const said = (more: string) =>
    `  2 requests in 4.00s, 1.00MB read\n${more}Requests/sec:  26761.62\nTransfer/sec:     23.66MB\n`;

  it('is a rate', () => {
    expect(readWrk(said(''))).toEqual({ perSecond: 26761.62, failures: 0 });
  });

  it('counts answers that are no success, and broken connections', () => {
    const more =
      '  Socket errors: connect 1, read 20, write 0, timeout 300\n  Non-2xx or 3xx responses: 4000\n';
    expect(readWrk(said(more)).failures).toBe(4321);
  });

  it('is nothing else', () => {
    expect(() => readWrk('unable to connect')).toThrow(NotWrk);
  });
});
