/** The dynamic configuration that the project ships, so that the lab cannot drift from it. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { z } from 'zod';
import { CHECKOUT } from './lab.ts';
import { merge } from './node.ts';

type Settings = Readonly<Record<string, unknown>>;

const Sample = z.object({ bootstrap: z.object({ dcs: z.record(z.string(), z.unknown()) }) });

/** `bootstrap.dcs` of config.example.yaml, with `changes` merged in. */
export function sampleSettings(changes: Settings = {}): Settings {
  const text = readFileSync(join(CHECKOUT, 'config.example.yaml'), 'utf8');
  return merge(Sample.parse(parse(text)).bootstrap.dcs, changes);
}

/** The sample's `tenure` section, which turns takeovers on, for a cluster that goes through many of them. */
export const SHIPPED_TAKEOVER = sampleSettings({ tenure: { takeover_limit: 20 } }).tenure;
