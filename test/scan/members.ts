/** Real servers with a scanner each. The scanners call each other directly, with the bodies of the REST API. */
import type { DamagedPlace } from '../../src/core/model/damage.ts';
import type { MemberApi } from '../../src/peers/member-api.ts';
import { SCAN_CALLS, type ScanCall } from '../../src/protocol/scan.ts';
import { Scanner } from '../../src/scan/scanner.ts';
import { type Node, never } from '../postgres/lab.ts';

export interface Member extends Node {
  readonly scanner: Scanner;
  /** What `onDamage` has been told. */
  readonly told: DamagedPlace[];
}

/** The members compare their pages with each other, and with no other node. */
export function withScanners(...nodes: readonly Node[]): Member[] {
  const api: MemberApi = {
    async send({ name }, _method, path, _timeoutMs, body) {
      if (path === 'patroni') return { status: 200, text: '{}', why: '' };
      const call = path.split('/').at(-1) as ScanCall;
      const request = SCAN_CALLS[call].request().parse(JSON.parse(JSON.stringify(body)));
      const answer = await members
        .find((one) => one.name === name)
        ?.scanner.answer(call, request, never);
      return { status: 200, text: JSON.stringify(answer), why: '' };
    },
  };
  const members = nodes.map((node): Member => {
    const told: DamagedPlace[] = [];
    const scanner = new Scanner({
      parts: node.postgres.parts,
      members: () => nodes.map(({ name }) => ({ name, apiUrl: null })),
      api: () => api,
      onDamage: (places) => told.push(...places),
    });
    return { ...node, scanner, told };
  });
  return members;
}
