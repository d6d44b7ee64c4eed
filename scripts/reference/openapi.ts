/** Generates docs/openapi.yaml (OpenAPI 3.1) from the method table that nodes use to validate requests. */
import { stringify } from 'yaml';
import { z } from 'zod';
import {
  httpMethodOf,
  type ServiceMethod,
  serviceBodyBytesMax,
  serviceMethods,
  servicePath,
} from '../../protocol/service/methods.ts';
import { errorSchema, type JsonObject, ref, simplifyJsonSchema } from './asyncapi.ts';

export const content = (schema: JsonObject): JsonObject => ({ 'application/json': { schema } });
export const jsonContentFromSchema = (schema: z.ZodType): JsonObject =>
  content(simplifyJsonSchema(z.toJSONSchema(schema, { target: 'draft-2020-12', io: 'input' })) as JsonObject);

const errors = `400: the request is malformed; \`details.field\` identifies the field.
401: the token is missing or wrong.
403: the request comes from a web page, or this node's role cannot serve it.
404: the keys do not exist.
409: the epoch is outside the tolerance.
413: the body exceeds ${serviceBodyBytesMax} bytes.
503: the node cannot serve the request at the moment, for example because its NATS server is unreachable.
504: the request timed out.
`;

const operation = (name: string, method: ServiceMethod): JsonObject => ({
  operationId: name,
  summary: method.summary,
  security: method.isOpen ? [] : [{ token: [] }],
  ...(httpMethodOf(method) === 'GET' ? {} : { requestBody: { required: true, content: jsonContentFromSchema(method.request) } }),
  responses: {
    '200': { description: 'A successful response.', content: jsonContentFromSchema(method.reply) },
    default: ref('components/responses/error'),
  },
});

const description = `Every node serves these methods to local applications on the Unix socket \`service.sock\` in its directory.
It also listens on a TCP port if \`service\` in its isochron.json specifies one. Fixed-size byte strings are lower-case
hex, variable-size ones are base64, and times are Unix milliseconds.
`;

const openApiDocument = (): JsonObject => ({
  openapi: '3.1.0',
  info: { title: 'Isochron local HTTP API', version: 'v1', description, license: { name: 'Apache-2.0' } },
  servers: [{ url: 'http://localhost', description: 'The Unix socket. For TCP, add the port.' }],
  paths: Object.fromEntries(
    Object.entries<ServiceMethod>(serviceMethods).map(([name, method]) => [
      servicePath(name),
      { [httpMethodOf(method).toLowerCase()]: operation(name, method) },
    ]),
  ),
  components: {
    securitySchemes: {
      token: {
        type: 'http',
        scheme: 'bearer',
        description: "The contents of `service.token` in the node's directory.",
      },
    },
    schemas: { Error: errorSchema },
    responses: { error: { description: errors, content: content(ref('components/schemas/Error')) } },
  },
});

export const openApiYaml = (): string =>
  `# Generated from protocol/service/methods.ts by \`npm run docs\`; a test keeps it up to date.\n${stringify(
    openApiDocument(),
    { lineWidth: 120, aliasDuplicateObjects: false },
  )}`;
