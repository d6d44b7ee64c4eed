/** Inverts an X25519 secret, so that a validator can recover a device's public key from their shared secret. */

/** The order ℓ of the X25519 prime-order subgroup (RFC 7748 §4.1). */
const subgroupOrder = 2n ** 252n + 27742317777372353535851937790883648493n;
const cofactor = 8n;
const scalarMin = 2n ** 254n;

/** Decodes and clamps a secret as in RFC 7748 §5. */
const decodeScalar = (secret: Uint8Array): bigint => {
  const number = BigInt(`0x${Buffer.from(secret).reverse().toString('hex')}`);
  return ((number % scalarMin) - (number % cofactor)) | scalarMin;
};

/** Computes the modular inverse with Fermat's little theorem, which applies because the order is prime. */
const invert = (number: bigint): bigint => {
  let result = 1n;
  let base = number % subgroupOrder;
  for (let exponent = subgroupOrder - 2n; exponent > 0n; exponent >>= 1n) {
    if (exponent & 1n) result = (result * base) % subgroupOrder;
    base = (base * base) % subgroupOrder;
  }
  return result;
};

/**
 * Returns the inverse of an X25519 private key. Applying the inverse to a shared secret recovers the peer's public key,
 * or an equivalent one. X25519 gives the same result for a scalar and its negation, so this function returns whichever
 * of the two is unchanged by RFC 7748 clamping.
 */
export const inverseSecret = (secret: Uint8Array): Uint8Array => {
  const inverse = cofactor * invert(cofactor * decodeScalar(secret));
  const clamped = inverse >= scalarMin ? inverse : cofactor * subgroupOrder - inverse;
  return new Uint8Array(Buffer.from(clamped.toString(16).padStart(64, '0'), 'hex').reverse());
};
