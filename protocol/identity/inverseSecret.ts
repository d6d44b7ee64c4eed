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
 * Returns the X25519 secret that inverts `secret`. Applied to a shared secret, it yields a public key that produces
 * that shared secret. The result must be unchanged by RFC 7748 clamping, so it has to be a multiple of 8 and at least
 * 2²⁵⁴. A point and its negation have the same X25519 encoding, and one of these two candidates always qualifies.
 */
export const inverseSecret = (secret: Uint8Array): Uint8Array => {
  const inverse = cofactor * invert(cofactor * decodeScalar(secret));
  const clamped = inverse >= scalarMin ? inverse : cofactor * subgroupOrder - inverse;
  return new Uint8Array(Buffer.from(clamped.toString(16).padStart(64, '0'), 'hex').reverse());
};
