/** The requests that tenure-machine answers. callers.ts says what each kind of caller must prove. */

import type * as z from 'zod';
import { runReportPart } from '../../postgres/exec/report-part.ts';
import type { DeepReadonly } from '../../protocol/parsed.ts';
import { ADOPTION, adoptionReport } from '../adoption/report.ts';
import { inspectWayBack, WAY_BACK } from '../adoption/way-back.ts';
import type { Cluster } from '../cluster.ts';
import { OWN_SETTINGS } from '../daemon/own-settings.ts';
import { answerEditSettings, answerOwnSettings, EDIT_SETTINGS } from '../daemon/requests.ts';
import type { Overview } from '../health/overview.ts';
import { type Layout, machineConfigFile } from '../layout.ts';
import {
  INSPECT,
  INTRODUCE,
  JOIN,
  RENEW,
  REPORT,
  ROTATION,
  STATUS,
  type Status,
} from '../protocol.ts';
import { noticesSchema } from '../recovery/notice.ts';
import { HOLD, RECOVERY_REPORT, RELEASE_HOLD } from '../recovery/report.ts';
import type { RecoveryWatch } from '../recovery/watch.ts';
import { Refusal } from '../registry.ts';
import type { RotationFollower } from '../rotation/follower.ts';
import { ROUTE_QUESTION, type RouteAnswer, type RouteQuestion } from '../routes/route-report.ts';
import { RESTART, SERVICES } from '../services-client.ts';
import { admitSite, SITE_JOIN } from '../sites/admission.ts';
import {
  COMMITS,
  COMPARE,
  commitsIn,
  DRILL,
  drillObstacles,
  HAS_VERSION,
  hasVersion,
} from '../sites/local-data.ts';
import { SITE_REPORT } from '../sites/trust.ts';
import { SITE_STATUS, type SiteWatch } from '../sites/watch.ts';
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

function route<Body, Answer>(
  request: {
    readonly path: string;
    readonly body: z.ZodType<Body>;
    readonly answer: z.ZodType<Answer>;
  },
  caller: Caller,
  handle: (
    backend: Backend,
    body: Body,
  ) => NoInfer<DeepReadonly<Answer> | Promise<DeepReadonly<Answer>>>,
): [string, Route] {
  const answer: Route['answer'] = async (backend, body) => {
    const { success, data } = request.body.safeParse(body);
    if (!success) throw new Refusal('the request is invalid');
    return (await handle(backend, data)) ?? {};
  };
  return [request.path, { caller, answer }];
}

/** For the requests that only a database machine can answer. */
function databaseCluster({ rounds }: Backend): Cluster {
  const { cluster } = rounds();
  if (cluster.machine.witness) throw new Refusal('a witness admits no machines');
  return cluster;
}

/** Its callers cannot verify TLS, so notice-exchange.ts has a client of its own. */
const RECOVERIES = { path: '/recoveries', body: noticesSchema, answer: noticesSchema };

export const ROUTES: ReadonlyMap<string, Route> = new Map([
  // These prove their right in the body: with a join token, a registered key or the CA's signature.
  route(INSPECT, 'anyone', (on, body) => inspect(databaseCluster(on), body)),
  route(JOIN, 'anyone', (on, body) => admitMachine(databaseCluster(on), body, on.log)),
  route(SITE_JOIN, 'anyone', (on, body) =>
    admitSite(databaseCluster(on), body, (snapshot) => on.rounds().sites.report(snapshot)),
  ),
  route(RENEW, 'anyone', (on, body) => renew(databaseCluster(on), body)),
  route(RECOVERIES, 'anyone', (on, body) => on.recovery.exchangeNotices(body)),

  route(STATUS, 'machine', (on) => on.status()),
  route(ROTATION, 'machine', (on) => on.rounds().rotation.report()),
  route(SITE_STATUS, 'machine', (on) => on.rounds().sites.exchange()),
  route(INTRODUCE, 'machine', (on, { addresses }) => on.rounds().introduce(addresses)),
  route(ROUTE_QUESTION, 'machine', (on, body) => on.rounds().routes(body)),
  route(SERVICES, 'machine', async ({ rounds }, { cached }) => ({
    ...(await rounds().healthReport.read(rounds().cluster, cached)),
    overview: await rounds().overview(),
  })),
  route(RESTART, 'machine', async (on, body) => ({
    obstacle: await restartService(on.rounds().cluster, body.service, on.log, body),
  })),

  route(ADOPTION, 'database', async (on) => ({
    ...(await adoptionReport(databaseCluster(on).machine)),
    problems: (await on.rounds().overview()).problems,
  })),
  route(WAY_BACK, 'database', (on) => inspectWayBack(databaseCluster(on).machine)),
  route(COMMITS, 'database', (on, body) => commitsIn(on.layout, body)),
  route(DRILL, 'database', (on) => drillObstacles(databaseCluster(on).machine)),
  route(HAS_VERSION, 'registered', (on, body) => hasVersion(on.layout, body)),
  // It never has query text, because a removed machine's certificate is enough.
  route(REPORT, 'database', ({ layout }) =>
    runReportPart({ configFile: machineConfigFile(layout), environment: {}, queryText: false }),
  ),
  route(RECOVERY_REPORT, 'database', (on, moves) => on.recovery.report(moves)),
  route(HOLD, 'database', (on, hold) => on.recovery.hold(hold)),
  route(RELEASE_HOLD, 'database', (on, { time }) => on.recovery.release(time)),

  route(OWN_SETTINGS, 'registered', (on) => answerOwnSettings(databaseCluster(on))),
  route(EDIT_SETTINGS, 'registered', (on, edit) =>
    answerEditSettings(databaseCluster(on), edit, on.log),
  ),

  route(COMPARE, 'otherSite', (on, body) => commitsIn(on.layout, body)),
  route(SITE_REPORT, 'otherSite', (on, { stamp }) => on.rounds().sites.answer(stamp)),
]);
