/** Turns the options of the command line into checked values. */

import { isIP } from 'node:net';
import { hostname, totalmem } from 'node:os';
import { invalid } from '../../base/errors.ts';
import { covers } from '../../base/net/networks.ts';
import { isTemporary, ownAddresses } from '../../base/net/own-addresses.ts';
import { parseBytes, parseDuration } from '../../config/schema/values.ts';
import type { Settings } from '../../machines/settings.ts';
import type { JoinOptions, SetupOptions } from './arguments.ts';

const LINK_LOCAL = 'fe80::/10';
const MIN_MEMORY = 128 * 1024 * 1024;
const MAX_DURATION_MS = 3650 * 86_400_000;
const MIN_DELAY_MS = 2000;
/** PostgreSQL keeps recovery_min_apply_delay as milliseconds in 32 bits. */
const MAX_DELAY_MS = 24 * 86_400_000;

export function nameFrom(option: string, text: string): string {
  // Only an adopted cluster has other names.
  if (/^[A-Za-z][\w-]{0,62}$/.test(text)) return text;
  throw invalid(option, text, 'a letter, followed by up to 62 letters, digits, - and _');
}

export function wholeFrom(option: string, text: string, least: number, most: number): number {
  if (/^\d+$/.test(text) && Number(text) >= least && Number(text) <= most) return Number(text);
  throw invalid(option, text, `a whole number from ${least} to ${most}`);
}

/** @returns ms */
export function durationFrom(option: string, text: string, leastSeconds: number): number {
  const ms = parseDuration(text) ?? 0;
  if (ms >= leastSeconds * 1000 && ms <= MAX_DURATION_MS) return ms;
  throw invalid(option, text, `a duration from ${leastSeconds}s to 3650d, such as 30min or 2h`);
}

export function addressFrom(text: string): string {
  if (isIP(text) === 0 || text.includes('%') || /^[0:.]+$/.test(text))
    throw invalid('--address', text, 'an IP address of this machine');
  if (covers([LINK_LOCAL], text))
    throw invalid('--address', text, 'an address that is not link-local');
  // etcd reports an IPv6 address in its shortest form.
  return isIP(text) === 6 ? new URL(`https://[${text}]`).hostname.slice(1, -1) : text;
}

export function onlyAddress(): string {
  const [only, ...others] = ownAddresses();
  if (only !== undefined && others.length === 0) return only;
  const found = only === undefined ? 'no address' : [only, ...others].join(', ');
  throw new Error(`this machine has ${found}; use --address to say where the others reach it`);
}

/** @returns bytes */
export function memoryFrom(text: string): number {
  const bytes = parseBytes(text) ?? 0;
  if (bytes >= MIN_MEMORY) return bytes;
  throw invalid('--memory', text, 'a size of at least 128MB, such as 16GB');
}

/** A join defaults to the address that its connection came from, which may be gone tomorrow. */
const lasting = (address: string): string => (isTemporary(address) ? onlyAddress() : address);

export function identityFrom(
  options: SetupOptions,
  defaultAddress: () => string,
): Pick<Settings, 'name' | 'address' | 'zone' | 'memory_bytes' | 'read_only' | 'delay'> {
  const { memory, zone } = options;
  const available = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  const bytes = memory === undefined ? available : memoryFrom(memory);
  if (zone !== undefined && !/^[\w.-]+$/.test(zone))
    throw invalid('--zone', zone, 'letters, digits and . - _');
  return {
    name: nameFrom('--name', options.name ?? hostname().split('.')[0] ?? ''),
    address: addressFrom(options.address ?? lasting(defaultAddress())),
    zone,
    memory_bytes: bytes,
    ...readOnlyFrom(options),
  };
}

export function readOnlyFrom({
  readOnly,
  delay,
}: JoinOptions): Pick<Settings, 'read_only' | 'delay'> {
  if (delay === undefined) return { read_only: readOnly };
  if (!readOnly) throw new Error('--delay needs --read-only');
  const ms = parseDuration(delay) ?? 0;
  if (ms < MIN_DELAY_MS || ms > MAX_DELAY_MS)
    throw invalid('--delay', delay, 'a duration from 2s to 24d, such as 30min or 2h');
  return { read_only: true, delay: `${Math.round(ms / 1000)}s` };
}
