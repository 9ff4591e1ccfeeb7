/** The health checks of one daemon, on given facts and with a manual clock. */
import { Evidence } from '../../src/health/evidence.ts';
import { isRaised } from '../../src/health/identity.ts';
import { healthOf } from '../../src/health/judge.ts';
import { type Observation, Tracker } from '../../src/health/tracker.ts';
import type { ClusterHealth } from '../../src/protocol/health.ts';
import { type Changes, factsWith } from '../ctl/doctor/facts.ts';

export const START = '2030-06-01T00:00:00.000Z';

export class Daemon {
  tracker = new Tracker();
  at = 0;
  health!: ClusterHealth;

  /** Judges every 5 s. @returns the ids that are raised in the end */
  sees(seconds: number, changes: Changes = {}, more: Partial<Observation> = {}): string[] {
    for (const end = this.at + seconds * 1000; this.at < end; this.at += 5000) {
      const facts = { ...factsWith(changes), now: Date.parse(START) + this.at };
      if (!facts.status.known) throw new Error('a daemon always has a status');
      const [{ at, tracker }, status, evidence] = [this, facts.status.value, new Evidence(facts)];
      tracker.update({
        at,
        evidence,
        status,
        peers: [],
        diagnosedAt: { oldest: at, newest: at },
        ...more,
      });
      const [open = [], suspected = []] = [tracker.open, tracker.suspected].map((all) =>
        all.map((one) => one.finding),
      );
      this.health = healthOf(evidence, status, open, suspected);
    }
    return this.health.findings.filter(isRaised).map(({ id }) => id);
  }
}
