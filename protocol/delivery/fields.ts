/** Fields that several verbs of delivery have, and who asks and answers them. */
import { z } from 'zod';
import { base64, hex, operators } from '../declaration.ts';

export const charsOf = (bytes: number): number => Math.ceil(bytes / 3) * 4;
/** Exactly that many bytes. */
export const base64Bytes = (length: number) => base64.length(charsOf(length), `expected ${length} bytes in base64`);

export const clientName = z
  .string()
  .regex(/^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$/, 'expected 1 to 64 letters, digits or . _ @ -')
  .describe('Name of a client, such as alice.');
export const backupId = hex(16);
export const deliveryId = hex(16);
export const time = z.int().min(0).max(Number.MAX_SAFE_INTEGER);

export const ofValidator = { answeredBy: ['validator'], any: false } as const;
export const byOperators = { askedBy: operators, ...ofValidator, audited: true } as const;
