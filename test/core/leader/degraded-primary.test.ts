import { describe } from 'vitest';
import { itDecides } from '../decisions.ts';
import { degradedCases } from './degraded-cases.ts';

describe('a primary with a degradation', () => itDecides(degradedCases));
