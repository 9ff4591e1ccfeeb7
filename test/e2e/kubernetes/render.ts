/** Runs helm on the chart of the checkout, without a cluster. */
import { join } from 'node:path';
import { execa } from 'execa';
import { expect } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { CHECKOUT } from '../../support/lab/index.ts';

interface Template {
  readonly metadata: { readonly annotations: Record<string, string> };
  readonly spec: {
    readonly terminationGracePeriodSeconds?: number;
    readonly containers: { lifecycle?: { preStop: { exec: { command: string[] } } } }[];
  };
}
interface Manifest {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly spec?: { readonly template?: Template };
}
/** By `Kind/name`. */
export type Manifests = Record<string, Manifest>;

const CHART = join(CHECKOUT, 'deploy/helm/tenure');
let tools: Promise<{ stdout: string }> | undefined;

/** @param values an object, or the text of a values file */
export async function helm(args: string[], values: object | string): Promise<string> {
  tools ??= execa('sh', [join(CHECKOUT, 'scripts/kubernetes/tools.sh'), 'helm']);
  const program = join((await tools).stdout, 'helm');
  const input =
    typeof values === 'string' ? values : JSON.stringify({ image: 'tenure:1', ...values });
  return (await execa(program, [...args, CHART, '--values=-'], { input })).stdout;
}

export async function render(values: object | string, release = 'db'): Promise<Manifests> {
  const documents = parseAllDocuments(await helm(['template', release], values), {
    version: '1.1',
  });
  expect(documents.flatMap(({ errors }) => errors)).toEqual([]);
  const manifests: Manifest[] = documents.map((document) => document.toJS());
  return Object.fromEntries(manifests.map((one) => [`${one.kind}/${one.metadata.name}`, one]));
}

/** A configuration file of a pod. */
export function file(manifests: Manifests, name: string): string {
  const text = Object.values(manifests)
    .map(({ spec }) => spec?.template?.metadata.annotations[name])
    .find(Boolean);
  if (text === undefined) throw new Error(`the chart renders no ${name}`);
  return text;
}
