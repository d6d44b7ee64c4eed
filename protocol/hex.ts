/**
 * Writes hex without @scure/base, because an isolated actor needs only this and loads its modules again at every
 * restart. The library would add 7 kB to them.
 */

const hexByByte: readonly string[] = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

/** Encodes bytes as lower-case hex. */
export const toHex = (bytes: Uint8Array): string => {
  let text = '';
  for (const byte of bytes) text += hexByByte[byte];
  return text;
};

/** Returns an id of 96 random bits in hex, which is unique without coordination. */
export const randomId = (random: { bytes(length: number): Uint8Array }): string => toHex(random.bytes(12));
