/** Generates docs/delivery.yaml (OpenAPI 3.1), which describes share delivery over HTTP. */
import { stringify } from 'yaml';
import { z } from 'zod';
import { deliveryMessageBytesMax, restPaths } from '../../protocol/delivery/proto.ts';
import { verbs } from '../../protocol/verbs.ts';
import { errorSchema, type JsonObject, ref, simplifyJsonSchema } from './asyncapi.ts';
import { content, jsonContentFromSchema } from './openapi.ts';

const errors = `The \`code\` field identifies the error.
400: the message is malformed.
401: SIGNATURE_INVALID or REQUEST_EXPIRED; \`details.now\` is the server's time.
403: KEY_MISMATCH or PROOF_INVALID.
404: CLIENT_UNKNOWN, BACKUP_UNKNOWN or DELIVERY_UNKNOWN.
409: WRONG_STATE or REQUEST_REPEATED.
413: the body exceeds ${deliveryMessageBytesMax} bytes.
429: RATE_LIMITED. 503: DELIVERY_AWAY. Requests that fail with 429 or 503 can be retried.
`;

type ClientVerb =
  | 'delivery.request'
  | 'delivery.batch'
  | 'delivery.confirm'
  | 'delivery.status'
  | 'delivery.contribute';

const operation = (verb: ClientVerb, requestFields: JsonObject): JsonObject => ({
  operationId: verb.replace('delivery.', ''),
  summary: verbs[verb].summary,
  ...requestFields,
  responses: {
    '200': { description: 'A successful response.', content: jsonContentFromSchema(verbs[verb].reply) },
    default: ref('components/responses/error'),
  },
});

const postOperation = (verb: ClientVerb): JsonObject => ({
  post: operation(verb, { requestBody: { required: true, content: jsonContentFromSchema(verbs[verb].request) } }),
});

const statusParameters = (): JsonObject[] =>
  Object.entries(verbs['delivery.status'].request.shape).map(([name, schema]) => ({
    name,
    in: name === 'delivery_id' ? 'path' : 'query',
    required: true,
    schema: simplifyJsonSchema(z.toJSONSchema(schema, { target: 'draft-2020-12', io: 'input' })) as JsonObject,
  }));

const document = (): JsonObject => ({
  openapi: '3.1.0',
  info: {
    title: 'Isochron share delivery API',
    version: 'v1',
    description:
      'The API through which holders fetch their secret shares (docs/delivery.md). Every request is signed as specified in docs/wire.md.\n',
    license: { name: 'Apache-2.0' },
  },
  servers: [{ url: 'https://{host}', variables: { host: { default: 'localhost:7410' } } }],
  paths: {
    [restPaths.request]: postOperation('delivery.request'),
    [restPaths.batch]: postOperation('delivery.batch'),
    [restPaths.confirm]: postOperation('delivery.confirm'),
    [restPaths.contribute]: postOperation('delivery.contribute'),
    [`${restPaths.status}{delivery_id}`]: {
      get: operation('delivery.status', { parameters: statusParameters() }),
    },
    [restPaths.health]: {
      get: {
        operationId: 'health',
        summary: 'Reports whether this server can deliver shares. Intended for load balancers.',
        responses: {
          '200': { description: 'The server is ready.' },
          '503': { description: 'The server is unavailable.' },
        },
      },
    },
  },
  components: {
    schemas: { Error: errorSchema },
    responses: { error: { description: errors, content: content(ref('components/schemas/Error')) } },
  },
});

export const deliveryOpenApiYaml = (): string =>
  `# Generated from protocol/delivery/verbs.ts by \`npm run docs\`; a test keeps it up to date.\n${stringify(
    document(),
    {
      lineWidth: 120,
      aliasDuplicateObjects: false,
    },
  )}`;
