/** Checks that the OpenAPI and Protocol Buffers documents match the implementation. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fromJSON, loadSync, type ServiceDefinition } from '@grpc/proto-loader';
import { expect, it } from 'vitest';
import { generateProtoFile, grpcDescriptor, grpcOptions, grpcService } from '../../protocol/delivery/proto.ts';
import { deliveryOpenApiYaml } from '../../scripts/reference/deliveryOpenapi.ts';
import { openApiYaml } from '../../scripts/reference/openapi.ts';
import { temporaryDirectory } from '../support/temporary.ts';

it.each([
  ['openapi.yaml', openApiYaml],
  ['delivery.yaml', deliveryOpenApiYaml],
  ['delivery.proto', generateProtoFile],
])('docs/%s is up to date (npm run docs)', (file, generate) => {
  expect(readFileSync(new URL(`../../docs/${file}`, import.meta.url), 'utf8')).toBe(generate());
});

/** Applies the sed command that the file's header offers for compilers without `optional`. */
const withoutOptional = (text: string): string => {
  const [, script = ''] = /^\/\/ +sed -E '(.*)' delivery\.proto/m.exec(text) ?? [];
  return execFileSync('sed', ['-E', script], { input: text, encoding: 'utf8' });
};

it.each([
  ['as it is', (text: string) => text],
  ['changed for older compilers', withoutOptional],
])('docs/delivery.proto, %s, encodes the same bytes as the server', (_name, change) => {
  const file = join(temporaryDirectory(), 'delivery.proto');
  const text = change(generateProtoFile());
  if (change === withoutOptional) expect(text).not.toMatch(/^ *optional /m);
  writeFileSync(file, text);
  const [written, spoken] = [loadSync(file, grpcOptions), fromJSON(grpcDescriptor(), grpcOptions)].map(
    (all) => (all[grpcService] as ServiceDefinition).ConfirmShareDelivery!,
  );
  const sparse = { delivery_id: 'd', client_id: 'alice', received_successfully: false, reason: '', timestamp: 7 };
  for (const said of [sparse, { ...sparse, proof: 'AAAA', reason: 'no space' }])
    expect(spoken!.requestDeserialize(written!.requestSerialize(said))).toMatchObject(said);
});
