/** The npm scripts: `bench` is the preset `lab`, and `bench:NAME` is the preset NAME. */
import type { Syntax } from './options.ts';
import type { Target } from './target.ts';

export interface Preset extends Syntax {
  load(): Promise<{ readonly target: Target }>;
}

const maintenance = (rows: string, mb: string): Preset => ({
  load: () => import('./maintenance/target.ts'),
  takes: ['rows', 'mb', 'rounds', 'logs'],
  defaults: { rows, mb, rounds: '1' },
});

/** A target is loaded on demand, because each needs other programs and libraries. */
export const PRESETS: Readonly<Record<string, Preset>> = {
  lab: {
    load: () => import('./lab/target.ts'),
    takes: ['rows', 'rounds', 'daemon', 'lowest', 'compare-all', 'idle', 'ratio', 'phases', 'logs'],
    defaults: { rounds: '5', idle: '60' },
  },
  tutorial: {
    load: () => import('./tutorial/target.ts'),
    takes: [
      'rows',
      'rounds',
      'operations',
      'mb',
      'databases',
      'idle',
      'load',
      'logins',
      'baseline',
      'no-patroni',
      'logs',
    ],
    defaults: { mb: '450', idle: '300' },
    oneSize: true,
  },
  sick: {
    load: () => import('./sick/target.ts'),
    takes: ['rows', 'rounds', 'seconds', 'daemon', 'logs'],
    defaults: { rounds: '1', seconds: '60' },
  },
  setup: { load: () => import('./containers/setup.ts'), takes: ['rounds'] },
  adoption: {
    load: () => import('./containers/adoption.ts'),
    takes: ['mb', 'rounds'],
    defaults: { mb: '100,1000' },
  },
  hosts: { load: () => import('./containers/hosts.ts'), takes: ['rounds'] },
  compose: { load: () => import('./containers/compose.ts'), takes: ['rounds'] },
  routing: { load: () => import('./routing/target.ts'), takes: ['rows', 'rounds'] },
  client: {
    load: () => import('./client.ts'),
    takes: ['rows', 'rounds'],
    defaults: { rounds: '20' },
  },
  checks: {
    load: () => import('./checks.ts'),
    takes: ['idle'],
    defaults: { rounds: '1', idle: '180' },
    positional: 'idle',
  },
  import: {
    load: () => import('./import/target.ts'),
    takes: ['mb', 'method'],
    defaults: { mb: '100', rounds: '1' },
    oneSize: true,
  },
  scan: {
    load: () => import('./scan.ts'),
    takes: ['rows', 'mb', 'tables', 'load', 'rounds', 'logs'],
    defaults: { mb: '1000', rounds: '1' },
  },
  calls: {
    load: () => import('./calls/target.ts'),
    takes: ['rows', 'members', 'databases', 'rounds', 'logs'],
    defaults: { members: '3', rounds: '5' },
  },
  upgrade: maintenance('upgrade,second-copy', '100,1000'),
  restore: maintenance('restore', '100,1000'),
  reinit: maintenance('reinit', '1000'),
};
