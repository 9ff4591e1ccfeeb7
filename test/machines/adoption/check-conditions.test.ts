import { expect, it } from 'vitest';
import { meetsConditions, type Standing } from '../../../src/machines/adoption/check-conditions.ts';

const STANDBY: Standing = {
  leads: false,
  tags: { site: 'north', fast: true },
  receiver: { state: 'streaming', lagBytes: 2048 },
};

it.each<[string, Partial<Standing>, boolean]>([
  ['/replica?lag=100MB', {}, true],
  ['/async?lag=2kB&tag_site=north&tag_fast=true&replication_state=streaming', {}, true],
  ['/replica?lag=1kB', {}, false],
  ['/replica?lag=100MB', { receiver: null }, false],
  ['/replica', { receiver: null }, true],
  ['/replica?tag_site=south', {}, false],
  ['/replica?tag_other=1', {}, false],
  ['/read-only?lag=0', { leads: true, receiver: null }, true],
  ['/primary?tag_site=south', { leads: true, receiver: null }, true],
])('judges %s with %j while no daemon runs', (url, standing, passes) => {
  const [path = '', query] = url.split('?');
  expect(meetsConditions(path, new URLSearchParams(query), { ...STANDBY, ...standing })).toBe(
    passes,
  );
});
