/** The route from which `tenurectl` takes the warnings of a switchover's plan. */

import { inventorySchema } from '../protocol/inventory.ts';
import { reply } from './operator.ts';
import type { ReadRoute } from './route.ts';

const NO_INVENTORY = 'This server does not read its catalogs.';

export const INVENTORY_ROUTE: ReadRoute = {
  kind: 'read',
  path: '/api/db/inventory',
  summary: 'List the software that this member lacks, and the unlogged tables (used by tenurectl)',
  handle: async ({ operator }) => {
    const found = await operator?.inventory();
    if (found === undefined) return reply(501, NO_INVENTORY);
    return found.known ? reply(200, { ...found.value }) : reply(503, found.why);
  },
  responses: {
    200: ['What the catalogs show now.', inventorySchema],
    501: NO_INVENTORY,
    503: 'PostgreSQL does not answer.',
  },
};
