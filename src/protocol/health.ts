/** The results of the health checks, as `doctor`, the status, the metric and the notifications show them. */

export interface Step {
  readonly text: string;
  /** A shell command. Null: the step is manual. */
  readonly command: string | null;
}

export interface Finding {
  readonly id: string;
  readonly severity: 'error' | 'warning';
  /** Null: the cluster or etcd. */
  readonly member: string | null;
  /** Tells apart findings with the same id and member, such as a slot's name. It holds no measurement. */
  readonly subject?: string | undefined;
  readonly problem: string;
  readonly impact: string;
  readonly remedy: readonly Step[];
}

/** A finding that the cluster follows over time. Its id, member and subject identify it. */
export interface TrackedFinding extends Finding {
  readonly since: string;
  readonly silenced?: { readonly reason: string; readonly until: string } | undefined;
  /** The planned maintenance that explains it. */
  readonly maintenance?: string | undefined;
  /** It comes from the checks that run rarely. */
  readonly costly?: boolean | undefined;
  /** Its check lacks facts now, so it is shown as it was last found. */
  readonly unverified?: boolean | undefined;
}

export interface HealthSummary {
  /** Whether writes would continue after the loss of any one machine. Null: unknown. */
  readonly survivesMachineLoss: boolean | null;
  /** That answer as a sentence, with its reason. */
  readonly resilience: string;
  /** The latest time that a restore could reach. Null: unknown, or there is no backup. */
  readonly restorableUntil: string | null;
  /** That answer as a sentence. */
  readonly restore: string;
}

export interface ClusterHealth {
  /** The worst of the findings that are neither silenced nor explained by maintenance. */
  readonly level: 'ok' | 'maintenance' | 'unknown' | 'warning' | 'error';
  readonly checkedAt: string | null;
  readonly summary: HealthSummary;
  /** Errors first. */
  readonly findings: readonly TrackedFinding[];
  /** One sentence for each piece of planned maintenance. */
  readonly maintenance: readonly string[];
  readonly unchecked: readonly {
    readonly member: string | null;
    readonly checks: readonly string[];
    readonly reason: string;
    /** The check cannot judge this setup. Any other entry keeps the level from being `ok`. */
    readonly permanent?: true | undefined;
  }[];
}
