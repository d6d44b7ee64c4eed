/**
 * The REST paths and the gRPC service through which holders outside the cluster fetch their shares of a secret. Both
 * carry the messages defined in `verbs.ts`, which describes each field. docs/delivery.proto is generated from the
 * tables below.
 */

/** The common prefix of the REST paths. */
const restPathPrefix = '/api/v1/backup/delivery';

export const restPaths = {
  request: `${restPathPrefix}/request`,
  batch: `${restPathPrefix}/batch`,
  confirm: `${restPathPrefix}/confirm`,
  contribute: `${restPathPrefix}/contribute`,
  /** The delivery ID is appended to this path, and the signed fields go in the query string. */
  status: `${restPathPrefix}/status/`,
  /** Health check for load balancers: reports whether this server can deliver shares. */
  health: '/health',
} as const;

/**
 * Maximum message size, enough for a resharing contribution with sub-shares for 255 new holders. Larger messages are
 * rejected before validation.
 */
export const deliveryMessageBytesMax = 65_536;

// ── gRPC ────────────────────────────────────────────────────────────────────

type ProtoKind = 'string' | 'bytes' | 'bool' | 'int64' | 'uint32';

/** The suffix `?` marks an optional field. `*` marks a repeated field, whose type may be another message. */
type ProtoField = ProtoKind | `${ProtoKind}?` | `${string}*`;

/** The fields of a message in field-number order, starting at 1. */
type Message = Readonly<Record<string, ProtoField>>;

const signatureFields = { nonce: 'bytes', timestamp: 'int64', signature: 'bytes' } as const;

const messages: Readonly<Record<string, Message>> = {
  ShareDeliveryRequest: {
    client_id: 'string',
    backup_id: 'string',
    client_public_key: 'bytes',
    ...signatureFields,
    algorithm: 'string?',
  },
  ShareDeliveryResponse: {
    delivery_id: 'string',
    encrypted_share: 'bytes',
    signature: 'bytes',
    timestamp: 'int64',
    share: 'uint32',
    server_key: 'bytes',
    server_key_until: 'int64',
    server_key_proof: 'bytes',
    algorithm: 'string?',
    /** Set only in batch replies. */
    backup_id: 'string?',
    system_key: 'string?',
    system_key_proof: 'bytes?',
  },
  ShareConfirmationRequest: {
    delivery_id: 'string',
    client_id: 'string',
    received_successfully: 'bool',
    proof: 'bytes?',
    reason: 'string?',
    ...signatureFields,
    evidence: 'bytes?',
  },
  ShareConfirmationResponse: { confirmed: 'bool', message: 'string' },
  ShareStatusQuery: { delivery_id: 'string', client_id: 'string', ...signatureFields },
  ShareStatusResponse: {
    delivery_id: 'string',
    client_id: 'string',
    backup_id: 'string',
    status: 'string',
    created_at: 'int64',
    delivered_at: 'int64?',
    confirmed_at: 'int64?',
    retry_count: 'uint32',
    last_error: 'string',
  },
  ShareBatchRequest: {
    client_id: 'string',
    backup_ids: 'string*',
    client_public_key: 'bytes',
    ...signatureFields,
    algorithm: 'string?',
  },
  ShareBatchResponse: { shares: 'ShareDeliveryResponse*', refused: 'RefusedShare*' },
  ShareContribution: {
    client_id: 'string',
    reshare_id: 'string',
    points: 'bytes',
    parts: 'bytes*',
    ...signatureFields,
    marks: 'bytes?',
  },
  ShareContributionResponse: { taken: 'uint32', needed: 'uint32' },
  RefusedShare: { backup_id: 'string', code: 'string', message: 'string' },
};

export const grpcService = 'BackupDeliveryService';

/** Maps each gRPC method to the RPC method that serves it. */
export const grpcMethods = {
  RequestShareDelivery: {
    verb: 'delivery.request',
    request: 'ShareDeliveryRequest',
    reply: 'ShareDeliveryResponse',
  },
  ConfirmShareDelivery: {
    verb: 'delivery.confirm',
    request: 'ShareConfirmationRequest',
    reply: 'ShareConfirmationResponse',
  },
  RequestShareBatch: { verb: 'delivery.batch', request: 'ShareBatchRequest', reply: 'ShareBatchResponse' },
  ContributeShareParts: {
    verb: 'delivery.contribute',
    request: 'ShareContribution',
    reply: 'ShareContributionResponse',
  },
  QueryShareStatus: { verb: 'delivery.status', request: 'ShareStatusQuery', reply: 'ShareStatusResponse' },
} as const;

export type GrpcMethod = keyof typeof grpcMethods;

/** Trailing metadata keys for an error's code and its JSON details. */
export const grpcErrorCodeKey = 'isochron-code';
export const grpcErrorDetailsKey = 'isochron-details';

/** Loader options that represent bytes and numbers in the same way as the messages in `verbs.ts`. */
export const grpcOptions = { keepCase: true, longs: Number, bytes: String, defaults: true, arrays: true } as const;

const stripFieldModifier = (field: ProtoField): string => field.replace(/[?*]$/, '');

const isRepeated = (field: ProtoField): boolean => field.endsWith('*');

const isOptional = (field: ProtoField): boolean => field.endsWith('?');

/** Returns the service definition as a protobuf.js descriptor. */
export const grpcDescriptor = () => ({
  options: { syntax: 'proto3' },
  nested: {
    ...Object.fromEntries(Object.entries(messages).map(([name, fields]) => [name, toMessageDescriptor(fields)])),
    [grpcService]: {
      methods: Object.fromEntries(
        Object.entries(grpcMethods).map(([name, { request, reply }]) => [
          name,
          { requestType: request, responseType: reply, comment: '' },
        ]),
      ),
    },
  },
});

export const grpcHealthService = 'grpc.health.v1.Health';

/** Values of `ServingStatus`. */
export const grpcServingStatus = { SERVING: 1, NOT_SERVING: 2 } as const;

/** Describes the standard gRPC health service (`health.proto`), used by load balancers and `grpc_health_probe`. */
export const grpcHealthDescriptor = () => {
  const types = { requestType: 'HealthCheckRequest', responseType: 'HealthCheckResponse', comment: '' };
  const health = {
    Health: { methods: { Check: types, Watch: { ...types, responseStream: true } } },
    HealthCheckRequest: { fields: { service: { type: 'string', id: 1 } } },
    HealthCheckResponse: { fields: { status: { type: 'ServingStatus', id: 1 } } },
    ServingStatus: { values: { UNKNOWN: 0, ...grpcServingStatus, SERVICE_UNKNOWN: 3 } },
  };
  return {
    options: { syntax: 'proto3' },
    nested: { grpc: { nested: { health: { nested: { v1: { nested: health } } } } } },
  };
};

const toMessageDescriptor = (message: Message) => {
  const entries = Object.entries(message);
  const optionalFields = entries.filter(([, field]) => isOptional(field));
  return {
    oneofs: Object.fromEntries(optionalFields.map(([name]) => [`_${name}`, { oneof: [name] }])),
    fields: Object.fromEntries(
      entries.map(([name, field], index) => [
        name,
        {
          type: stripFieldModifier(field),
          id: index + 1,
          ...(isOptional(field) ? { options: { proto3_optional: true } } : {}),
          ...(isRepeated(field) ? { rule: 'repeated' } : {}),
        },
      ]),
    ),
  };
};

const fieldLabel = (field: ProtoField): string => {
  if (isOptional(field)) return 'optional ';
  return isRepeated(field) ? 'repeated ' : '';
};

/** Generates docs/delivery.proto. */
export const generateProtoFile = (): string => {
  const methods = Object.entries(grpcMethods).map(
    ([name, { request, reply }]) => `  rpc ${name}(${request}) returns (${reply});`,
  );
  const messageDefinitions = Object.entries(messages).map(([name, fields]) => {
    const lines = Object.entries(fields).map(([field, kind], index) => {
      return `  ${fieldLabel(kind)}${stripFieldModifier(kind)} ${field} = ${index + 1};`;
    });
    return [`message ${name} {`, ...lines, '}'].join('\n');
  });
  return [
    '// Generated from protocol/delivery/proto.ts by `npm run docs`. The fields are described in docs/delivery.md and docs/wire.md.',
    '// If your compiler rejects `optional` (as the Python tools in Debian 12 do), use the output of:',
    "//   sed -E 's/^  optional (\\w+) (\\w+) = (.*)/  oneof _\\2 { \\1 \\2 = \\3 }/' delivery.proto",
    'syntax = "proto3";\n',
    [`service ${grpcService} {`, ...methods, '}\n'].join('\n'),
    `${messageDefinitions.join('\n\n')}\n`,
  ].join('\n');
};
