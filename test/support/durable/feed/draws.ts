/** Random choices. */
import { integerBelow } from '../../../../runtime/world/random.ts';
import type { Random } from '../../../../runtime/world/world.ts';

export const pick = <T>(random: Random, choices: readonly T[]): T => choices[integerBelow(random, choices.length)] as T;
export const chance = (random: Random, probability: number): boolean => random.fraction() < probability;
