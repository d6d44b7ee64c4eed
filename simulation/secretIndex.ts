/** Finds known secrets in arbitrary data, as raw bytes, in hex or in base64. It is fast enough for every message. */

interface Needle<Owner> {
  readonly bytes: Buffer;
  readonly owner: Owner;
}

/** The index keeps between this many secrets and twice as many, so that a long run does not exhaust the memory. */
const retainedSecretsMin = 4_096;
const filterBits = 18;

const filterSlot = (prefix: number): number => Math.imul(prefix, 0x9e37_79b1) >>> (32 - filterBits);

/** Base64 has three forms, depending on the secret's offset. The last characters also depend on what follows it. */
const encodingsOf = (secret: Buffer): readonly Buffer[] => [
  secret,
  Buffer.from(secret.toString('hex')),
  ...[0, 1, 2].map((skipped) => Buffer.from(secret.subarray(skipped).toString('base64').slice(0, -4))),
];

export class SecretIndex<Owner> {
  #secrets: Needle<Owner>[] = [];
  /** The encoded secrets by their first four bytes. */
  readonly #needles = new Map<number, readonly Needle<Owner>[]>();
  /** Marks the hashes of those prefixes, because a lookup in the map for every byte would be ten times slower. */
  readonly #filter = new Uint8Array(2 ** filterBits);

  add(secret: Uint8Array, owner: Owner): void {
    if (this.#secrets.length === 2 * retainedSecretsMin) this.#dropOldest();
    const bytes = Buffer.from(secret);
    this.#secrets.push({ bytes, owner });
    for (const encoded of encodingsOf(bytes)) {
      const prefix = encoded.readInt32BE(0);
      this.#needles.set(prefix, [...(this.#needles.get(prefix) ?? []), { bytes: encoded, owner }]);
      this.#filter[filterSlot(prefix)] = 1;
    }
  }

  #dropOldest(): void {
    const retained = this.#secrets.slice(-retainedSecretsMin);
    this.#secrets = [];
    this.#needles.clear();
    this.#filter.fill(0);
    for (const { bytes, owner } of retained) this.add(bytes, owner);
  }

  /** Returns the owners of the secrets that occur in the data. */
  find(data: Uint8Array): readonly Owner[] {
    const owners: Owner[] = [];
    const filter = this.#filter;
    for (let end = 0, prefix = 0; end < data.length; end++) {
      prefix = (prefix << 8) | (data[end] ?? 0);
      if (filter[filterSlot(prefix)] === 0 || end < 3) continue;
      for (const { bytes, owner } of this.#needles.get(prefix) ?? [])
        if (bytes.equals(data.subarray(end - 3, end - 3 + bytes.length))) owners.push(owner);
    }
    return owners;
  }
}
