/** The requests that tenure-machine answers. callers.ts says what each kind of caller must prove. */

import * as z from 'zod';
import { runReportPart } from '../../postgres/exec/report-part.ts';
import { restartRequestSchema } from '../../protocol/machine-services.ts';
import { adoptionReport } from '../adoption/report.ts';
import { inspectWayBack } from '../adoption/way-back.ts';
import type { Cluster } from '../cluster.ts';
import { answerEditSettings, answerOwnSettings, fileEditSchema } from '../daemon/requests.ts';
import type { Overview } from '../health/overview.ts';
import { type Layout, machineConfigFile } from '../layout.ts';
import {
  applicationSchema,
  introductionSchema,
  renewalRequestSchema,
  type Status,
} from '../protocol.ts';
import { holdSchema } from '../recovery/hold.ts';
import { noticesSchema } from '../recovery/notice.ts';
import { movesSchema } from '../recovery/report.ts';
import type { RecoveryWatch } from '../recovery/watch.ts';
import { Refusal } from '../registry.ts';
import type { RotationFollower } from '../rotation/follower.ts';
import {
  type RouteAnswer,
  type RouteQuestion,
  routeQuestionSchema,
} from '../routes/route-report.ts';
import { admitSite, siteApplicationSchema } from '../sites/admission.ts';
import {
  commitsIn,
  drillObstacles,
  hasVersion,
  programsSchema,
  stretchesSchema,
} from '../sites/local-data.ts';
import type { SiteWatch } from '../sites/watch.ts';
import { admitMachine, inspect, renew } from './admissions.ts';
import type { Caller } from './callers.ts';
import type { HealthReport } from './health-report.ts';
import { restartService } from './restart.ts';

/** What needs the ordinary rounds of the service. */
export interface Rounds {
  readonly cluster: Cluster;
  readonly healthReport: HealthReport;
  readonly rotation: RotationFollower;
  readonly sites: SiteWatch;
  overview(): Promise<Overview>;
  introduce(addresses: readonly string[]): void;
  routes(question: RouteQuestion): Promise<RouteAnswer>;
}

export interface Backend {
  readonly layout: Layout;
  readonly recovery: RecoveryWatch;
  /** @throws Error a recovery holds this machine */
  rounds(): Rounds;
  status(): Promise<Status>;
  log(line: string): void;
}

interface Route {
  readonly caller: Caller;
  /** @throws Refusal */
  answer(backend: Backend, body: unknown): Promise<unknown>;
}

function route<Body>(
  caller: Caller,
  schema: z.ZodType<Body>,
  handle: (backend: Backend, body: Body) => unknown,
): Route {
  const answer: Route['answer'] = async (backend, body) => {
    const { success, data } = schema.safeParse(body);
    if (!success) throw new Refusal('the request is invalid');
    return (await handle(backend, data)) ?? {};
  };
  return { caller, answer };
}

/** For the requests that only a database machine can answer. */
function databaseCluster({ rounds }: Backend): Cluster {
  const { cluster } = rounds();
  if (cluster.machine.witness) throw new Refusal('a witness admits no machines');
  return cluster;
}

const noBody = z.unknown();
const servicesSchema = z.object({ cached: z.boolean().default(false) });
const releaseSchema = z.object({ time: z.number() });

export const ROUTES: Readonly<Record<string, Route>> = {
  // These prove their right in the body: with a join token, a registered key or the CA's signature.
  '/inspect': route('anyone', applicationSchema, (on, body) => inspect(databaseCluster(on), body)),
  '/join': route('anyone', applicationSchema, (on, body) =>
    admitMachine(databaseCluster(on), body, on.log),
  ),
  '/site/join': route('anyone', siteApplicationSchema, (on, body) =>
    admitSite(databaseCluster(on), body, (snapshot) => on.rounds().sites.report(snapshot)),
  ),
  '/renew': route('anyone', renewalRequestSchema, (on, body) => renew(databaseCluster(on), body)),
  '/recoveries': route('anyone', noticesSchema, (on, body) => on.recovery.exchangeNotices(body)),

  '/status': route('machine', noBody, (on) => on.status()),
  '/rotation': route('machine', noBody, (on) => on.rounds().rotation.report()),
  '/site/status': route('machine', noBody, (on) => on.rounds().sites.exchange()),
  '/introduce': route('machine', introductionSchema, (on, { addresses }) =>
    on.rounds().introduce(addresses),
  ),
  '/routes': route('machine', routeQuestionSchema, (on, body) => on.rounds().routes(body)),
  '/services': route('machine', servicesSchema, async ({ rounds }, { cached }) => ({
    ...(await rounds().healthReport.read(rounds().cluster, cached)),
    overview: await rounds().overview(),
  })),
  '/restart': route('machine', restartRequestSchema, async (on, body) => ({
    obstacle: await restartService(on.rounds().cluster, body.service, on.log, body),
  })),

  '/adoption': route('database', noBody, async (on) => ({
    ...(await adoptionReport(databaseCluster(on).machine)),
    problems: (await on.rounds().overview()).problems,
  })),
  '/way-back': route('database', noBody, (on) => inspectWayBack(databaseCluster(on).machine)),
  '/site/commits': route('database', stretchesSchema, (on, body) => commitsIn(on.layout, body)),
  '/site/drill': route('database', noBody, (on) => drillObstacles(databaseCluster(on).machine)),
  '/site/version': route('registered', programsSchema, (on, body) => hasVersion(on.layout, body)),
  // It never has query text, because a removed machine's certificate is enough.
  '/report': route('database', z.object({}), ({ layout }) =>
    runReportPart({ configFile: machineConfigFile(layout), environment: {}, queryText: false }),
  ),
  '/recovery/report': route('database', movesSchema, (on, moves) => on.recovery.report(moves)),
  '/recovery/hold': route('database', holdSchema, (on, hold) => on.recovery.hold(hold)),
  '/recovery/release': route('database', releaseSchema, (on, { time }) =>
    on.recovery.release(time),
  ),

  '/own-settings': route('registered', noBody, (on) => answerOwnSettings(databaseCluster(on))),
  '/edit-settings': route('registered', fileEditSchema, (on, edit) =>
    answerEditSettings(databaseCluster(on), edit, on.log),
  ),

  '/site/compare': route('otherSite', stretchesSchema, (on, body) => commitsIn(on.layout, body)),
  '/site': route('otherSite', z.object({ stamp: z.string().optional() }), (on, { stamp }) =>
    on.rounds().sites.answer(stamp),
  ),
};
