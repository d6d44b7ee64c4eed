// @module-tag slow
import { it } from 'vitest';
import { decodeDamaged } from '../support/protocol/damagedMessages.ts';

it('20,000 corrupted messages either decode or throw a WireError', () => decodeDamaged(20_000));
