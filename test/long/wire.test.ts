/** Fuzzes the wire decoder. */
import { it } from 'vitest';
import { decodeDamaged } from '../support/protocol/damagedMessages.ts';
import { scaled } from './scale.ts';

it('each corrupt message either decodes or throws a WireError', () => decodeDamaged(scaled(200_000)));
