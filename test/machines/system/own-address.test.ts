import { expect, it } from 'vitest';
import { gatewayIn } from '../../../src/machines/system/own-address.ts';

const HEADING = 'Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask';
const route = (destination: string, gateway: string) =>
  `\neth0\t${destination}\t${gateway}\t0003\t0`;

it('finds the gateway of the default route only', () => {
  const others = HEADING + route('000011AC', '00000000') + route('0000000A', '090011AC');
  expect(gatewayIn(others + route('00000000', '010011AC'))).toBe('172.17.0.1');
  expect(gatewayIn(others + route('00000000', '00000000'))).toBeNull();
});
