import { expect, it } from 'vitest';
import { type Loaded, loadConfig } from '../../src/config/index.ts';
import { loggerLevel } from '../../src/config/loggers.ts';
import { filtered, named } from '../../src/daemon/loggers.ts';
import { file, MINIMAL } from './files.ts';

const load = (loggers: string): Loaded =>
  loadConfig(file(MINIMAL), { PATRONI_LOG_LOGGERS: loggers });

it.each([
  ['patroni.postgresql.callback_executor: debug, patroni: ERROR', 'DEBUG'],
  ['patroni: ERROR, patroni.postgresql: 30', 'WARNING'],
  ['patroni: ERROR, patroni.postgresql: NOTSET', 'ERROR'],
  ['patroni.api: ERROR', 'INFO'],
])('with %s, callbacks log at %s', (loggers, level) => {
  const { config, warnings } = load(loggers);
  expect(loggerLevel(config.log, 'callbacks')).toBe(level);
  expect(warnings).toEqual([]);
});

it.each([
  ['urllib3: DEBUG', /no effect for urllib3; the loggers are .*patroni\.ha/],
  ['patroni.ha: loud', /log\.loggers\.patroni\.ha: found "loud".*ignored/],
  ['[patroni.ha]', /log\.loggers: found a list.*ignored/],
])('%s causes a warning and does not prevent the start', (loggers, warning) => {
  expect(load(loggers).warnings).toEqual([expect.stringMatching(warning)]);
});

it('filters each record by its logger and adds no field', () => {
  const { config } = load('patroni.ha: DEBUG, patroni.dcs: ERROR');
  const records: unknown[] = [];
  const log = filtered(
    () => config.log,
    (...record) => records.push(record),
  );
  log('debug', 'main');
  named('ha', log)('debug', 'cycle', { rule: 'none' });
  named('ha', log)('warning', 'lease', { event: 'lease.renewal_failed' });
  expect(records).toEqual([['debug', 'cycle', { rule: 'none' }]]);
});
