import { expect, it } from 'vitest';
import { examine } from '../../src/health/examine.ts';
import type { Limits } from '../../src/protocol/resources.ts';
import { factsWith } from '../ctl/doctor/facts.ts';

const OLD = { name: "it's", database: 'app', openSeconds: 600 };

it.each<[string, Partial<Limits>, RegExp]>([
  ['a recent one', { prepared: [{ ...OLD, openSeconds: 5 }] }, /^\[\]$/],
  ['an old one', { prepared: [OLD] }, /transactions.prepared.*-d app .*ROLLBACK PREPARED 'it''s'/],
  [
    'one of a subscription',
    { prepared: [{ ...OLD, name: 'pg_gid_16400_731' }] },
    /end it on the publisher/,
  ],
])('judges prepared transactions: %s', (_name, limits, expected) => {
  const { findings } = examine(factsWith({ primary: { resources: { limits } } }));
  expect(JSON.stringify(findings)).toMatch(expected);
});
