import { describe } from 'vitest';
import { itDecides } from '../decisions.ts';
import { ailingCases } from './ailing-cases.ts';

describe('a primary with an ailment', () => itDecides(ailingCases));
