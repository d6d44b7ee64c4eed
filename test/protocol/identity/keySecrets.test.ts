/** Tests that the secret fields of every reply stay out of logs and inspections. */
import { inspect } from 'node:util';
import { describe, expect, test } from 'vitest';
import { toHex } from '../../../protocol/bytes.ts';
import { keySecretFields, mapKeySecrets } from '../../../protocol/identity/keySecrets.ts';
import { keyMaterialReplySchema } from '../../../protocol/identity/verbs.ts';
import { serviceMethods } from '../../../protocol/service/methods.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { createLog } from '../../../runtime/observability/log/log.ts';
import { withoutSecrets } from '../../../runtime/observability/log/redact.ts';
import { toBoundedPlainData, toPlainData } from '../../../runtime/observability/plain.ts';

test.each(['get_key_material', 'generate_or_get_key_material'] as const)(
  'every field of %s either crosses the network in the clear or is declared secret',
  (method) => {
    const knownFields = [...Object.keys(keyMaterialReplySchema.shape), ...Object.keys(keySecretFields)];
    expect(knownFields).toEqual(expect.arrayContaining(Object.keys(serviceMethods[method].reply.shape)));
  },
);

const logLine = (fields: object): string => {
  const lines: string[] = [];
  const destination = { write: (line: string) => lines.push(line) };
  const log = createLog({ node: 'device-1', clock: createVirtualClock(), destination });
  (log.info as (action: string, fields: object) => void)('session_opened', fields);
  return JSON.stringify(JSON.parse(lines.join('')));
};

const encodings = {
  hex: toHex,
  base64: (bytes: Uint8Array) => Buffer.from(bytes).toString('base64'),
  bytes: (bytes: Uint8Array) => bytes,
  Buffer: (bytes: Uint8Array) => Buffer.from(bytes),
};
const displays = {
  'log fields': logLine,
  'a nested log field': (keys: object) => logLine({ session: { keys } }),
  'JSON in a logged error': (keys: object) => logLine({ error: new Error(JSON.stringify(keys)) }),
  'printed text in a log field': (keys: object) => logLine({ text: inspect(keys) }),
  'printed text': (keys: object) => withoutSecrets(inspect(keys)),
  'a context': (keys: object) => inspect(toPlainData({ keys })),
  'a recorded event': (keys: object) => inspect(toBoundedPlainData({ output: [keys] }, 1_024).value, { depth: 9 }),
};

describe.each(Object.entries(encodings))('keys as %s', (_, encode) => {
  test.each(Object.entries(displays))('are redacted in %s', (_name, display) => {
    const shown = display({ epoch: 77, ...mapKeySecrets(({ bytes }) => encode(new Uint8Array(bytes).fill(0xcd))) });
    expect(shown).toContain('77');
    expect(shown).not.toMatch(/cd ?cd|205|zc3N/);
  });
});

test('other spellings of the names are redacted', () => {
  const fields = { session_key: 'cd'.repeat(32), oldFeatureKey: 'cd'.repeat(32), lastNonce: 'cd'.repeat(16) };
  expect(logLine(fields) + inspect(toPlainData(fields))).not.toContain('cdcd');
});

test('a nonce of another size stays visible', () => {
  const fields = { nonce: '0x2a', transaction: { nonce: 42 }, hash: { nonce: 'ab'.repeat(32) } };
  expect(toPlainData(fields)).toEqual(fields);
  expect(logLine(fields)).not.toContain('redacted');
});
