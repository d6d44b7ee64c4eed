/**
 * Reads a record by a key that a user or another process chose. A plain `record[key]` would find a member of
 * `Object.prototype` for a name such as `constructor`.
 */
export const ownValue = <Value>(record: Readonly<Record<string, Value>> | undefined, key: string): Value | undefined =>
  record !== undefined && Object.hasOwn(record, key) ? record[key] : undefined;
