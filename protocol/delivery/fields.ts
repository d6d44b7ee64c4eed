/**
 * Fields and role settings shared by the RPC methods that deliver a secret's shares. A backup is one secret with its
 * shares, a client holds one share, and a delivery is the transfer of that share.
 */
import { z } from 'zod';
import { base64, hex, operatorRoles } from '../declaration.ts';

export const base64Length = (bytes: number): number => Math.ceil(bytes / 3) * 4;
/** A base64 string that encodes exactly `length` bytes. */
export const fixedBase64Schema = (length: number) =>
  base64.length(base64Length(length), `expected ${length} bytes in base64`);

export const clientNameSchema = z
  .string()
  .regex(/^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$/, 'expected 1 to 64 letters, digits or . _ @ -')
  .describe('Client name, such as alice.');
export const backupId = hex(16);
export const deliveryId = hex(16);
export const timestampSchema = z.int().min(0).max(Number.MAX_SAFE_INTEGER);

export const validatorMethodOptions = { answeredBy: ['validator'], any: false } as const;
export const operatorMethodOptions = { askedBy: operatorRoles, ...validatorMethodOptions, audited: true } as const;
