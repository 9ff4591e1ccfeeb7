/** The request `/routes`, with which a machine whose paths fail asks how the others fare. */

import * as z from 'zod';
import { machineRequest } from '../protocol.ts';
import { MAX_MACHINES } from '../registry.ts';
import { addressSchema } from '../settings.ts';

export const routeQuestionSchema = z.object({
  /** The machines whose paths the caller doubts. The answering machine examines its own paths to them. */
  doubted: z.array(addressSchema).max(MAX_MACHINES),
});

export const routeReportSchema = z.object({
  /** The address of the primary, as this machine's HAProxy has last seen it. */
  primary: z.string().nullable(),
  /** For how long its ports have been open and have led to the primary. Null: they do not. */
  servingMs: z.number().nullable(),
  /** The addresses of the machines whose PostgreSQL has answered all its recent probes at once. */
  steadyPaths: z.array(z.string()),
});

/** `report` is absent if the machine, or the one that a witness has asked, knows nothing. */
export const routeAnswerSchema = z.object({
  address: z.string(),
  report: routeReportSchema.optional(),
});

export type RouteQuestion = z.infer<typeof routeQuestionSchema>;
export type RouteReport = z.infer<typeof routeReportSchema>;
export type RouteAnswer = z.infer<typeof routeAnswerSchema>;

export const ROUTE_QUESTION = machineRequest(
  '/routes',
  routeQuestionSchema,
  routeAnswerSchema,
  4000,
);
