/** `PATCH /config` and `PUT /config` (C-3.6, 6.3). A change is validated, and written by compare-and-set. */

import { z } from 'zod';
import { isObject } from '../../base/objects.ts';
import { isPaused } from '../../core/model/cluster.ts';
import type { ClusterView } from '../../core/model/model.ts';
import { SLOT_KEYS } from '../../core/model/settings.ts';
import type { ConfigAuthor } from '../../protocol/config-history.ts';
import { merge } from '../../protocol/merge-patch.ts';
import { problem } from '../errors.ts';
import { type Operator, type Reply, reply } from '../operator.ts';
import { type Fields, type WriteContext, withSchema } from '../route.ts';
import { configAuthorOf } from './requester.ts';
import { followPause } from './results.ts';
import { writeFailure } from './write-failure.ts';

const ATTEMPTS = 3;

/** Passed on unchanged: values are validated after the merge, against the state of the cluster. */
const ConfigBody = z.custom<Fields>(isObject).meta({
  type: 'object',
  minProperties: 1,
  description: 'Dynamic configuration; see docs/reference/configuration.md.',
});

export const patchConfig = withSchema(ConfigBody, retried('PATCH /config', applyPatch));
export const putConfig = withSchema(ConfigBody, retried('PUT /config', replace));

const SwapBody = z.object({
  config: z.record(z.string(), z.unknown(), 'config must be an object'),
  modRevision: z.int('modRevision must be the revision of the key, or 0 if it is absent'),
  command: z
    .string('command must be text')
    .max(64, 'command is longer than 64 characters')
    .optional()
    .describe('For the configuration history.'),
});

export const swapConfig = withSchema(SwapBody, (context: WriteContext, body) => {
  const request = `PUT /api/db/keys/config${body.command ? ` (${body.command})` : ''}`;
  return replace(writerOf(context, request), body.config, body.modRevision);
});

type Writer = Operator & { readonly author: ConfigAuthor };

function writerOf(context: WriteContext, request: string): Writer {
  return { ...context, author: configAuthorOf(context, request) };
}

type Change<Context> = (context: Context, body: Fields) => Promise<Reply>;

/** Another write may come in while the members check this one, as when a script runs on all machines at once. */
function retried(request: string, change: Change<Writer>): Change<WriteContext> {
  return async (context, body) => {
    for (let attempt = 1; ; attempt++) {
      const answer = await change(writerOf(context, request), body);
      if (answer.status !== 409 || attempt === ATTEMPTS) return answer;
    }
  };
}

async function applyPatch(operator: Writer, patch: Fields): Promise<Reply> {
  const cluster = await operator.store.read();
  const { config } = cluster;
  // The members still apply the lost `/config`. If etcd is empty and has no leader key, only this can end a pause.
  const last = config.kind === 'absent' ? operator.lastConfig() : null;
  if (last !== null) return write(operator, cluster, last, patched(last, patch), 0);
  if (config.kind !== 'valid') return failed('no_config_to_patch');
  const merged = patched(config.values, patch);
  return write(operator, cluster, config.values, merged, config.modRevision);
}

/** As in Patroni, a new map of slots is taken whole: in it, a name without a value is a physical slot. */
function patched(before: Fields, patch: Fields): Fields {
  const added = SLOT_KEYS.filter((key) => before[key] === undefined && isObject(patch[key]));
  return { ...merge(before, patch), ...Object.fromEntries(added.map((key) => [key, patch[key]])) };
}

/** Replaces the whole configuration. @param expected the revision that the caller has read */
async function replace(operator: Writer, values: Fields, expected?: number): Promise<Reply> {
  const cluster = await operator.store.read();
  const { config } = cluster;
  const before = config.kind === 'valid' ? config.values : {};
  const modRevision = config.kind === 'absent' ? 0 : config.modRevision;
  if (expected !== undefined && expected !== modRevision) return failed('config_changed');
  return write(operator, cluster, before, values, modRevision, expected === undefined);
}

/** @param askMembers false if the caller is `tenurectl`, which has asked them */
async function write(
  operator: Writer,
  cluster: ClusterView,
  before: Fields,
  wanted: Fields,
  modRevision: number,
  askMembers = true,
): Promise<Reply> {
  const after = operator.plainConfig(wanted);
  if (cluster.config.kind === 'valid' && equal(before, after)) return reply(200, after);
  const invalid = operator.checkConfig(before, after, cluster);
  const checks = askMembers && invalid.length === 0 ? operator.configChecks : undefined;
  const found = await checks?.everywhere({ before, after }, cluster);
  const faults = found?.problems ?? invalid;
  if (faults.length > 0)
    return reply(400, { error: 'invalid_config', message: faults.join('\n'), faults });
  let written: boolean;
  try {
    written = await operator.store.replaceConfig(after, modRevision, operator.author);
  } catch (error) {
    return failed('config_not_written', writeFailure(error));
  }
  if (!written) return failed('config_changed');
  operator.hint('/config was changed');
  const paused = isPaused({ ...cluster, config: { kind: 'valid', values: after, modRevision } });
  if (paused !== isPaused(cluster)) void followPause(operator, paused);
  const warnings = [...operator.configWarnings(before, after), ...(found?.warnings ?? [])];
  return reply(200, after, warnings.join('; '));
}

/** Ignores the order of keys. */
function equal(one: unknown, other: unknown): boolean {
  if (isObject(one) && isObject(other)) {
    const keys = Object.keys(one);
    return (
      keys.length === Object.keys(other).length &&
      keys.every((key) => Object.hasOwn(other, key) && equal(one[key], other[key]))
    );
  }
  return JSON.stringify(one) === JSON.stringify(other);
}

/** @param why a cause that Patroni's body has no place for, such as a full etcd */
function failed(name: Parameters<typeof problem>[0], why: string | null = null): Reply {
  const { status, body } = problem(name);
  return reply(status, (body?.() ?? {}) as Fields, why);
}
