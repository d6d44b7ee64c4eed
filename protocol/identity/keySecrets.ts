/**
 * The secret fields of a device's keys. The reply schemas, the sealed form (in this order) and the redaction of logs
 * and inspections are all derived from this table, so a field that is added here is never displayed. It imports no
 * schema library, because every process and thread that logs loads it.
 */

export interface KeySecretField {
  readonly bytes: number;
  readonly description: string;
  /** Set if applications also use the name for public values. Only values of the secret's size are then redacted. */
  readonly isCommonName?: true;
}

export const keySecretFields = {
  featureKey: { bytes: 32, description: 'K' },
  sessionKey: { bytes: 32, description: 'Ks' },
  nonce: {
    bytes: 16,
    description: 'The random input of the derivation. Keep it secret: with the link secret, it yields K and Ks.',
    isCommonName: true,
  },
} as const satisfies Readonly<Record<string, KeySecretField>>;

export type KeySecretName = keyof typeof keySecretFields;

/** Returns an object with one value for each secret field. */
export const mapKeySecrets = <T>(toValue: (field: KeySecretField, name: KeySecretName) => T) =>
  Object.fromEntries(
    Object.entries(keySecretFields).map(([name, field]) => [name, toValue(field, name as KeySecretName)]),
  ) as Record<KeySecretName, T>;
