/** A challenge-response protocol in which a device proves that it has the session key of its pseudonym. */
import { createHmac } from 'node:crypto';
import { defineVerb } from 'isochron';
import { z } from 'zod';

export const challenge = defineVerb('app.challenge', {
  request: z.object({ pseudonym: z.hex().length(24) }),
  reply: z.object({ validator: z.string(), nonce: z.hex() }),
});

export const admit = defineVerb('app.admit', {
  request: z.object({ proof: z.hex().length(64), recentMatIds: z.array(z.hex().length(32)).max(8) }),
  reply: z.object({ token: z.base64(), matId: z.hex(), ttlMs: z.number() }),
});

export const computeProof = (sessionKey: string, validator: string, nonce: string): Buffer =>
  createHmac('sha256', Buffer.from(sessionKey, 'hex')).update(`device-auth ${validator} ${nonce}`).digest();
