/** Tests that a client signs only text that looks like a NATS nonce, so that a server cannot obtain other signatures. */

import { expect, test } from 'vitest';
import { BusDeniedError } from '../../../bus/errors.ts';
import { createAuthenticator } from '../../../bus/nats/credentials.ts';
import { toBase64, utf8 } from '../../../protocol/bytes.ts';
import { generateNkey } from '../../../protocol/identity/identity.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';

const { seed, publicKey } = generateNkey((length) => new Uint8Array(length).fill(1));
const fieldsFor = (nonce: string) => createAuthenticator({ seed }).authenticator(nonce);

test.each([11, 64])('a nonce of %i characters is signed', (length) => {
  const nonce = 'a'.repeat(length);
  expect(fieldsFor(nonce)).toMatchObject({ nkey: publicKey, sig: toBase64(nkeySigner(seed).sign(utf8(nonce))) });
});

test.each(['a'.repeat(10), 'a'.repeat(65), 'DSSEv1 aaaaaaaaaaa', 'aaaaaaaaaaa/beacon/v1'])(
  '%s is not signed',
  (nonce) => {
    expect(() => fieldsFor(nonce)).toThrow(BusDeniedError);
  },
);
