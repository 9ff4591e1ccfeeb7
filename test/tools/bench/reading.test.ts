/** What the benchmarks read: their command line, /proc, etcd's metrics, and the output of wrk and pgbench. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { execa } from 'execa';
import { describe, expect, it } from 'vitest';
import { requestsBetween } from '../../../scripts/bench/etcd-metrics.ts';
import { findDaemons, parseDaemon } from '../../../scripts/bench/lab/daemons.ts';
import { readWrk } from '../../../scripts/bench/lab/health.ts';
import { abortedClients } from '../../../scripts/bench/lab/pgbench.ts';
import { BadOption, parseOptions } from '../../../scripts/bench/options.ts';
import { PRESETS, type Preset } from '../../../scripts/bench/presets.ts';
import { countChildren, memory, parseStat, usage } from '../../../scripts/bench/proc.ts';
import { nameOf, selectRows } from '../../../scripts/bench/rows.ts';
import { CHECKOUT, commandWith } from '../../support/lab/index.ts';

/** Reads a preset's name and its options. */
async function read(line: string) {
  const [name = '', ...args] = line.match(/(?:'[^']*'|\S)+/g) ?? [];
  const preset = PRESETS[name] as Preset;
  const options = parseOptions(preset, args);
  if (options.rows === undefined || !preset.takes.includes('rows')) return options;
  const { target } = await preset.load();
  return { ...options, rows: selectRows(target.rows, options.rows).map(nameOf) };
}

describe('the command line', () => {
  it.each([
    ['lab', { rounds: 5, idle: 60 }],
    ['lab --rows health,sigterm', { rows: ['sigterm', 'health'] }],
    ['lab --rows return,after-etcd-election', { rows: ['death', 'power-loss-etcd-leader'] }],
    ['tutorial --no-patroni', { rounds: 3, mb: [450], idle: 300, load: 15, 'no-patroni': true }],
    ['restore', { rows: ['restore'], rounds: 1, mb: [100, 1000] }],
    ['checks 30', { idle: 30 }],
  ])('reads %s', async (line, options) => {
    expect(await read(line)).toMatchObject(options);
  });

  it('selects a group beside another row', async () => {
    const { rows } = await read('lab --rows machines,sigterm');
    expect(rows?.slice(0, 2)).toEqual(['sigterm', 'power-loss']);
    expect(rows?.at(-1)).toBe('machines-idle-cpu');
  });

  it.each([
    ['lab --rows sigterm,nonsense', 'found nonsense; allowed: switchover,'],
    ['lab --rounds 0', 'found "0"'],
    ['lab --daemon a=x --daemon b=y --daemon c=z', 'found 3'],
    ['lab --colour', 'colour'],
    ['compose --phases', '--phases is no option of this benchmark'],
    ['tutorial --load 9', 'at least 10'],
    ['import --mb 1,2', 'one size'],
  ])('refuses %s', async (line, message) => {
    await expect(read(line)).rejects.toThrow(BadOption);
    await expect(read(line)).rejects.toThrow(message);
  });

  it('takes every command and row that performance.md names', async () => {
    const page = readFileSync(`${CHECKOUT}/docs/design/performance.md`, 'utf8');
    const commands = [...page.matchAll(/npm run bench(?::(\w+))?(?: --( [^`#\n]*))?/g)];
    const rows = page.match(/(?<= \| `)[\w-]+(?=` \| \d)/g) ?? [];
    expect(new Set(commands.map(([, name]) => name)).size).toBeGreaterThan(10);
    for (const [, name = 'lab', args = ''] of commands) await read(`${name}${args}`);
    expect(rows).toContain('zone-lost');
    await read(`lab --rows ${rows.join()}`);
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
    await expect(findDaemons(['patroni=no-such-program {config}'])).rejects.toThrow(
      /cannot start no-such-program.*apt-get install/s,
    );
    expect(() => parseDaemon('bin/tenure')).toThrow(BadOption);
  });
});

describe('/proc', () => {
  it('is read past a command with blanks and parentheses', () => {
    const fields = '7 (a ) (b) S 1 1 1 0 -1 0 100 200 3 4 150 50 20 30 20 0 1 0 1';
    expect(parseStat(fields)).toEqual({ cpuSeconds: 2.5, childCpuSeconds: 0.5, childFaults: 204 });
  });

  it('tells about this very process', () => {
    expect(usage(process.pid).cpuSeconds).toBeGreaterThan(0);
    const { rss, pss } = memory(process.pid);
    expect(rss).toBeGreaterThan(10);
    expect(pss).toBeGreaterThan(0);
    expect(pss).toBeLessThanOrEqual(rss);
  });

  it('counts a child that ends', async () => {
    const shell = execa('sh', ['-c', 'read go; env true; echo ended; read go']);
    const stop = countChildren(Number(shell.pid));
    shell.stdin.write('\n');
    await once(shell.stdout, 'data');
    const ended = stop();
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
    expect(Object.fromEntries(requestsBetween([''], [text]))).toEqual({
      Range: 6,
      LeaseKeepAlive: 9,
    });
  });

  it('are added over the members, without methods that were not used', () => {
    const later = text.replace('} 9', '} 12');
    const requests = requestsBetween([text, text], [later, later]);
    expect(Object.fromEntries(requests)).toEqual({ LeaseKeepAlive: 6 });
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
    expect(() => readWrk('unable to connect')).toThrow('no Requests/sec');
  });
});

it('counts each aborted pgbench client once', () => {
  const output = `pgbench: error: client 3 script 0 aborted in command 8 query 0: FATAL:  terminating connection
pgbench: error: client 12 aborted in command 4 (SQL) of script 0; perhaps the backend died while processing
pgbench: error: client 12 aborted while rolling back the transaction after an error
pgbench: error: Run was aborted; the above results are incomplete.`;
  expect(abortedClients(output)).toBe(2);
});
