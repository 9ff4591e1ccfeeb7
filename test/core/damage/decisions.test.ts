import { describe } from 'vitest';
import { itDecides } from '../decisions.ts';
import { primaryCases, raceCases, repairCases, sourceCases } from './cases.ts';

describe('a damaged primary', () => itDecides(primaryCases));
describe('a damaged member in the leader race', () => itDecides(raceCases));
describe('the repair of a standby', () => itDecides(repairCases));
describe('the source of a clone', () => itDecides(sourceCases));
