/** The logger. It writes Patroni's plain format or JSON, masks secrets, and never blocks the daemon. */

import pino from 'pino';
import type { LogEvent } from './events.ts';
import {
  DEFAULT_FORMAT,
  type JsonLayout,
  jsonLayout,
  type Line,
  layOut,
  layOutJson,
  unknownAttributes,
  unknownFields,
} from './layout.ts';
import { Redactor } from './redact.ts';
import type { LogFile } from './rotating.ts';
import { openFileSink, openSink } from './sink.ts';

/** Fields appear only in the JSON log, so the message text must be complete without them. */
export interface Fields {
  readonly event?: LogEvent;
  readonly [name: string]: unknown;
}

export interface Logger {
  debug(text: string, fields?: Fields): void;
  info(text: string, fields?: Fields): void;
  warning(text: string, fields?: Fields): void;
  error(text: string, fields?: Fields): void;
  critical(text: string, fields?: Fields): void;
}

/** A logger as one function, for the parts that only write. */
export type Log = (level: keyof Logger, text: string, fields?: Fields) => void;

/** The single logger of the process. */
export interface RootLogger extends Logger {
  /** Adds values that are replaced by *** from now on. */
  hide(secrets: readonly string[]): void;
  /** `text` without secrets, as the log would show it. */
  mask(text: string): string;
  /** The newest lines, for `tenurectl report`: standard output cannot be read back. */
  recent(): string;
  /** Flushes buffered lines for at most `ms` (default 200). Returns false if some were not written. */
  close(ms?: number): Promise<boolean>;
}

export type Level = 'DEBUG' | 'INFO' | 'WARNING' | 'ERROR' | 'CRITICAL';

export interface LogOptions {
  readonly type: 'plain' | 'json';
  /** Lowest level that is written; Patroni's names, WARN and FATAL included. */
  readonly level: Level | 'WARN' | 'FATAL';
  /** The format of plain lines, such as `%(asctime)s %(levelname)s: %(message)s`. */
  readonly format?: string;
  /** The fields of JSON lines. */
  readonly fields?: JsonLayout;
  /** A log file to use instead of the descriptor. */
  readonly file?: LogFile;
  /** With `file`, warnings and errors go to the descriptor too. */
  readonly copiesWarnings?: boolean;
  /** strftime layout of asctime. */
  readonly dateformat?: string;
  /** Added to each JSON object. */
  readonly staticFields?: Fields;
  /** This member's name, added to each JSON object. */
  readonly member?: string;
  readonly secrets?: readonly string[];
  /** Characters kept for a slow reader; default 1 MiB. */
  readonly maximumWaiting?: number;
}

const FLUSH_MS = 200;
const RECENT_CHARACTERS = 128 * 1024;
const MAXIMUM_WAITING = 1024 * 1024;

const PINO_LEVEL = {
  DEBUG: 'debug',
  INFO: 'info',
  WARNING: 'warn',
  WARN: 'warn',
  ERROR: 'error',
  CRITICAL: 'fatal',
  FATAL: 'fatal',
} as const;

/** Patroni's name for each of pino's levels. */
const LEVEL_NAME: Readonly<Record<string, Level>> = {
  debug: 'DEBUG',
  info: 'INFO',
  warn: 'WARNING',
  error: 'ERROR',
  fatal: 'CRITICAL',
};

/**
 * @param fd where lines go without `options.file`; 1 is standard output
 * @throws Error the file cannot be opened
 */
export function createLogger(options: LogOptions, fd = 1): RootLogger {
  const redactor = new Redactor();
  redactor.add(options.secrets ?? []);
  const maximum = options.maximumWaiting ?? MAXIMUM_WAITING;
  const onRecovered = (dropped: number): void =>
    log.warning(
      `${dropped} lines of the log were dropped: the log destination was too slow or full`,
    );
  const sink =
    options.file === undefined
      ? openSink(fd, maximum, onRecovered)
      : openFileSink(options.file, maximum, onRecovered);
  const copy =
    options.file && options.copiesWarnings ? openSink(fd, maximum, () => undefined) : null;
  /** Of the line that pino is writing, which it does synchronously. */
  let isWarning = false;
  const recent: string[] = [];
  let recentLength = 0;
  const writer = pino(pinoOptions(options, redactor), {
    write: writeAs(options, (line) => {
      sink.write(line);
      if (isWarning) copy?.write(line);
      recent.push(line);
      recentLength += line.length;
      while (recentLength > RECENT_CHARACTERS) recentLength -= recent.shift()?.length ?? 0;
    }),
  });
  const at =
    (level: 'debug' | 'info' | 'warn' | 'error' | 'fatal') =>
    (text: string, fields?: Fields): void => {
      if (!writer.isLevelEnabled(level)) return;
      isWarning = level !== 'debug' && level !== 'info';
      writer[level](jsonFields(fields, options, redactor), redactor.text(text));
    };
  const log: RootLogger = {
    debug: at('debug'),
    info: at('info'),
    warning: at('warn'),
    error: at('error'),
    critical: at('fatal'),
    hide: (secrets) => redactor.add(secrets),
    mask: (text) => redactor.text(text),
    recent: () => recent.join(''),
    close: async (ms = FLUSH_MS) => (await Promise.all([sink.close(ms), copy?.close(ms)]))[0],
  };
  return log;
}

/** Their values are constants: a mask in one would break alerts and reveal the password that it matches. */
const ENUMERATED: readonly string[] = ['event', 'rule', 'job'];

/** Masks secrets. A name that the operator uses in `static_fields` or `format` keeps that meaning. */
function jsonFields(fields: Fields | undefined, options: LogOptions, redactor: Redactor): Fields {
  if (options.type !== 'json') return {};
  const { member, staticFields = {}, fields: layout = [] } = options;
  const taken = [...Object.keys(staticFields), ...layout.map(([, key]) => key)];
  return Object.fromEntries(
    Object.entries(redactor.fields({ member, ...fields }) as Fields)
      .filter(([name]) => !taken.includes(name))
      .map(([name, masked]) => [name, ENUMERATED.includes(name) ? fields?.[name] : masked]),
  );
}

function pinoOptions(options: LogOptions, redactor: Redactor): pino.LoggerOptions {
  return {
    level: PINO_LEVEL[options.level],
    base: redactor.fields(options.staticFields ?? {}) as Record<string, unknown>,
    messageKey: 'message',
    timestamp: () => `,"time":"${new Date().toISOString()}"`,
    formatters: { level: (label) => ({ level: LEVEL_NAME[label] ?? label }) },
  };
}

/** JSON goes out as it is; plain lines are laid out from it. */
function writeAs(options: LogOptions, write: (line: string) => void): (line: string) => void {
  const { fields, dateformat } = options;
  if (options.type === 'json') {
    if (fields === undefined) return write;
    return (text) => {
      const { line, rest } = lineOf(text);
      write(`${JSON.stringify({ ...layOutJson(line, fields, dateformat), ...rest })}\n`);
    };
  }
  const format = options.format ?? DEFAULT_FORMAT;
  return (text) => write(`${layOut(lineOf(text).line, format, dateformat)}\n`);
}

/** Splits a line from pino into the standard fields and the rest. */
function lineOf(text: string): { readonly line: Line; readonly rest: Fields } {
  const { time, level, message, ...rest } = JSON.parse(text) as {
    readonly time: string;
    readonly level: string;
    readonly message: string;
  };
  return { line: { time: new Date(time), level, message }, rest };
}

const FILE_MODE = 0o600;
const FILE_SIZE = 25_000_000;
const FILES_KEPT = 4;

/** Converts the `log` section to options, with warnings about settings that cannot be applied. */
export function logOptions(section: {
  readonly type: 'plain' | 'json';
  readonly level: Level | 'WARN' | 'FATAL';
  readonly format?: unknown;
  readonly dateformat?: string | undefined;
  readonly static_fields?: Fields;
  readonly dir?: string | undefined;
  readonly file_size?: number | undefined;
  readonly file_num?: number | undefined;
  readonly mode?: number | undefined;
}): { readonly options: LogOptions; readonly warnings: readonly string[] } {
  const { type, level, dateformat, dir, static_fields: staticFields } = section;
  const warnings: string[] = [];
  return {
    options: {
      type,
      level,
      ...layoutOf(type, section.format, warnings),
      ...(dateformat === undefined ? {} : { dateformat }),
      ...(staticFields === undefined ? {} : { staticFields }),
      ...(dir !== undefined && {
        file: {
          dir,
          maximumSize: section.file_size ?? FILE_SIZE,
          kept: section.file_num ?? FILES_KEPT,
          mode: section.mode ?? FILE_MODE,
        },
      }),
    },
    warnings,
  };
}

function layoutOf(
  type: LogOptions['type'],
  format: unknown,
  warnings: string[],
): Pick<LogOptions, 'format' | 'fields'> {
  if (format === undefined) return {};
  const fields = type === 'json' ? jsonLayout(format) : null;
  if (type === 'json' && fields !== null && fields.length > 0) {
    const unknown = unknownFields(fields);
    if (unknown.length > 0)
      warnings.push(`log.format: ${unknown.join(', ')} is not a known field and is omitted`);
    return { fields };
  }
  if (typeof format !== 'string') {
    warnings.push('log.format: a list requires log.type json; using the default format');
    return {};
  }
  const unknown = unknownAttributes(format);
  if (unknown.length > 0)
    warnings.push(
      `log.format: ${unknown.join(', ')} is not a known attribute and is printed literally`,
    );
  return { format };
}
