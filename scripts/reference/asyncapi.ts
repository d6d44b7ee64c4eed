/**
 * Generates docs/asyncapi.yaml (AsyncAPI 3.0) from the tables of RPC methods, topics and events. The bus, the NATS permissions
 * and service discovery use the same tables.
 */

import { stringify } from 'yaml';
import { z } from 'zod';
import { contentTypes } from '../../bus/codec.ts';
import { discoveryKinds } from '../../bus/discovery.ts';
import type { EventSpec, RpcMethodSpec, TopicSpec } from '../../protocol/declaration.ts';
import { type EventTopic, events } from '../../protocol/events.ts';
import {
  createSchema,
  getSchema,
  keyedMethodSummaries,
  outcomeSchema,
  sendSchema,
  stateSchema,
} from '../../protocol/keyed/messages.ts';
import { type MessageName, messageTypes } from '../../protocol/messages.ts';
import type { Role } from '../../protocol/roles.ts';
import { exitReasonSchema, liveEnvelopeSchema, treeNodeSchema } from '../../protocol/supervisor/verbs.ts';
import { topics } from '../../protocol/topics.ts';
import { type Verb, verbs } from '../../protocol/verbs.ts';
import { eventExamples, keyedExamples, methodExamples } from './natsExamples.ts';

type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json | undefined };
export type JsonObject = { readonly [key: string]: Json | undefined };

export const ref = (path: string): JsonObject => ({ $ref: `#/${path}` });
const schemaPath = 'components/schemas';

/** Turns `epoch.get` into `EpochGet`, because component names cannot contain dots. */
const toPascalCase = (dottedName: string): string =>
  dottedName.replace(/(^|\.)(\w)/g, (_, _separator, letter: string) => letter.toUpperCase());

/** Named schemas that several RPC methods share. */
const sharedSchemas: readonly (readonly [string, z.ZodType])[] = [
  ['TreeNode', treeNodeSchema],
  ['ExitReason', exitReasonSchema],
  ['LiveEnvelope', liveEnvelopeSchema],
  ['KeyedSendRequest', sendSchema],
  ['KeyedCreateRequest', createSchema],
  ['KeyedGetRequest', getSchema],
  ['KeyedOutcome', outcomeSchema],
  ['KeyedState', stateSchema],
];

export const errorSchema: JsonObject = {
  type: 'object',
  required: ['error'],
  properties: {
    error: {
      type: 'object',
      required: ['code', 'message', 'details'],
      properties: {
        code: {
          type: 'string',
          pattern: '^[A-Z][A-Z0-9_]*$',
          description: 'A stable error code. The CLI prints the same code.',
        },
        message: { type: 'string' },
        details: {
          type: 'object',
          description: 'Structured details, such as the invalid field, its offset or the exceeded limit.',
        },
      },
    },
  },
};

/** Recognises the safe-integer bounds that zod adds to integer schemas. They are omitted from the document. */
const isSafeIntegerBound = (key: string, value: unknown): boolean =>
  (key === 'minimum' || key === 'maximum') && Math.abs(Number(value)) === Number.MAX_SAFE_INTEGER;

export const simplifyJsonSchema = (value: unknown): Json => {
  if (Array.isArray(value)) return value.map(simplifyJsonSchema);
  if (typeof value !== 'object' || value === null) return value as Json;
  const entries = Object.entries(value).filter(
    ([key, item]) => key !== '$schema' && key !== '$id' && !isSafeIntegerBound(key, item),
  );
  const [first] = entries;
  if (entries.length === 1 && first?.[0] === 'allOf' && Array.isArray(first[1]) && first[1].length === 1)
    return simplifyJsonSchema(first[1][0]);
  return Object.fromEntries(entries.map(([key, item]) => [key, simplifyJsonSchema(item)]));
};

const schemas = (): JsonObject => {
  const registry = z.registry<{ id: string }>();
  for (const [id, schema] of sharedSchemas) registry.add(schema, { id });
  for (const [verb, { request, reply }] of Object.entries<RpcMethodSpec>(verbs)) {
    // A schema object can be registered under only one name, but some methods share one (the empty request), so it is
    // cloned.
    registry.add(request.clone(), { id: `${toPascalCase(verb)}Request` });
    if (!sharedSchemas.some(([, schema]) => schema === reply))
      registry.add(reply.clone(), { id: `${toPascalCase(verb)}Reply` });
  }
  for (const [topic, { payload }] of allEvents) registry.add(payload, { id: toPascalCase(topic) });
  const generatedSchemas = z.toJSONSchema(registry, {
    target: 'draft-7',
    io: 'input',
    uri: (id) => `#/${schemaPath}/${id}`,
  });
  return { ...(simplifyJsonSchema(generatedSchemas.schemas) as JsonObject), Error: errorSchema };
};

const replySchema = (verb: string, { reply }: RpcMethodSpec): string =>
  sharedSchemas.find(([, schema]) => schema === reply)?.[0] ?? `${toPascalCase(verb)}Reply`;

const parameter = (description: string): JsonObject => ({ description });
const parameters = {
  cluster: parameter('`cluster_id` of the membership snapshot, `[a-z0-9-]{1,32}`.'),
  from: parameter('The sender name. Only that node or user may publish under this name.'),
  to: parameter('The receiving node.'),
  toOrAny: parameter('The receiving node, or `any` for any ready validator (queue group `q`).'),
  node: parameter('The node that is being watched.'),
  actor: parameter('The actor that is being watched, with one subject token per path segment.'),
  subject: parameter('The `subject` option that the application passes to `keyed`, such as `shop.order`.'),
  key: parameter('The actor key. Bytes outside `A-Z a-z 0-9 _ : @ + ~ ! -` are written as `=` and two hex digits.'),
} as const;

const channelParameters = (...names: readonly (keyof typeof parameters)[]): JsonObject =>
  Object.fromEntries(names.map((name) => [name === 'toOrAny' ? 'to' : name, ref(`components/parameters/${name}`)]));

const traceHeaders: JsonObject = { headers: ref('components/schemas/Headers') };

/** Returns the `examples` field of a message, or nothing if there is no example. */
const exampleOf = (payload: unknown): JsonObject =>
  payload === undefined ? {} : { examples: [{ payload: payload as Json }] };

const methodChannels = ([verb, spec]: readonly [string, RpcMethodSpec]): readonly (readonly [string, JsonObject])[] => [
  [
    `ask.${verb}`,
    {
      address: `iso.v1.{cluster}.ask.{to}.{from}.${verb}`,
      summary: spec.summary,
      parameters: channelParameters('cluster', spec.any ? 'toOrAny' : 'to', 'from'),
      messages: {
        request: {
          ...traceHeaders,
          payload: ref(`${schemaPath}/${toPascalCase(verb)}Request`),
          ...exampleOf(methodExamples[verb as Verb]?.request),
        },
      },
    },
  ],
  replyChannel(verb, replySchema(verb, spec), methodExamples[verb as Verb]?.reply),
];

const replyChannel = (verb: string, schema: string, example: unknown): readonly [string, JsonObject] => [
  `reply.${verb}`,
  {
    address: null,
    messages: {
      reply: { ...traceHeaders, payload: ref(`${schemaPath}/${schema}`), ...exampleOf(example) },
      error: ref('components/messages/error'),
    },
  },
];

const requestOperation = (verb: string, summary: string): JsonObject => ({
  action: 'receive',
  summary,
  channel: ref(`channels/ask.${verb}`),
  messages: [ref(`channels/ask.${verb}/messages/request`)],
  reply: {
    address: {
      description: 'The reply subject of the request, which must start with `_INBOX.`.',
      location: '$message.header#/reply-to',
    },
    channel: ref(`channels/reply.${verb}`),
    messages: [ref(`channels/reply.${verb}/messages/reply`), ref(`channels/reply.${verb}/messages/error`)],
  },
});

const roleList = (roles: readonly Role[]): Json => [...roles];

const methodOperation = ([verb, spec]: readonly [string, RpcMethodSpec]): readonly [string, JsonObject] => [
  verb,
  {
    ...requestOperation(verb, spec.summary),
    ...(spec.any ? { bindings: { nats: { queue: 'q' } } } : {}),
    'x-asked-by': roleList(spec.askedBy),
    'x-answered-by': roleList(spec.answeredBy),
    'x-any': spec.any,
    'x-audited': spec.audited === true,
  },
];

const topicChannel = ([topic, spec]: readonly [string, TopicSpec<MessageName>]): readonly [string, JsonObject] => [
  `${spec.mode}.${topic}`,
  {
    address:
      spec.mode === 'say' ? `iso.v1.{cluster}.say.{from}.${topic}` : `iso.v1.{cluster}.tell.{to}.{from}.${topic}`,
    summary: spec.summary,
    parameters: spec.mode === 'say' ? channelParameters('cluster', 'from') : channelParameters('cluster', 'to', 'from'),
    messages: {
      frame: {
        ...traceHeaders,
        contentType: contentTypes.tlv,
        summary: `TLV type 0x${messageTypes[spec.radio].toString(16).padStart(2, '0')}, as specified in docs/wire.md.`,
        payload: { type: 'string', format: 'binary' },
      },
    },
  },
];

const topicOperations = ([topic, spec]: readonly [string, TopicSpec]): readonly (readonly [string, JsonObject])[] =>
  (['send', 'receive'] as const).map((action) => [
    `${action}.${spec.mode}.${topic}`,
    { action, summary: spec.summary, channel: ref(`channels/${spec.mode}.${topic}`) },
  ]);

const allEvents = Object.entries<EventSpec>(events);

const eventChannel = ([topic, { summary }]: readonly [string, EventSpec]): readonly [string, JsonObject] => [
  topic,
  {
    address: `iso.v1.{cluster}.say.{from}.${topic}`,
    summary,
    parameters: channelParameters('cluster', 'from'),
    messages: {
      event: { payload: ref(`${schemaPath}/${toPascalCase(topic)}`), ...exampleOf(eventExamples[topic as EventTopic]) },
    },
  },
];

const eventOperation = ([topic, spec]: readonly [string, EventSpec]): readonly [string, JsonObject] => [
  topic,
  {
    action: 'send',
    summary: spec.summary,
    channel: ref(`channels/${topic}`),
    'x-published-by': roleList(spec.publishedBy),
    'x-read-by': roleList(spec.readBy),
  },
];

const liveChannel: JsonObject = {
  address: 'iso.v1.{cluster}.live.{node}.{actor}',
  summary: 'Inspection events of an actor, published while a `live.watch` lease is active.',
  parameters: channelParameters('cluster', 'node', 'actor'),
  messages: { envelope: { payload: ref(`${schemaPath}/LiveEnvelope`) } },
};

const discoveryChannel = (kind: string): readonly [string, JsonObject] => [
  `discovery.${kind}`,
  {
    address: `$SRV.${kind}`,
    summary: `The NATS ADR-32 ${kind} request for each node's \`isochron\` service. It is also served on \`$SRV.${kind}.isochron[.<id>]\`.`,
    messages: { question: { payload: {} } },
  },
];

/** The methods of keyed actors, with their reply schemas. */
const keyedMethods = [
  ['send', 'KeyedOutcome'],
  ['create', 'KeyedOutcome'],
  ['get', 'KeyedState'],
] as const;

const keyedChannels: readonly (readonly [string, JsonObject])[] = [
  ...keyedMethods.flatMap(([method, reply]): (readonly [string, JsonObject])[] => [
    [
      `ask.keyed.${method}`,
      {
        address: `{subject}.${method}`,
        summary: keyedMethodSummaries[method],
        parameters: channelParameters('subject'),
        messages: {
          request: {
            ...traceHeaders,
            payload: ref(`${schemaPath}/Keyed${toPascalCase(method)}Request`),
            ...exampleOf(keyedExamples[method].request),
          },
        },
      },
    ],
    replyChannel(`keyed.${method}`, reply, keyedExamples[method].reply),
  ]),
  [
    'keyed.changed',
    {
      address: '{subject}.changed.{key}',
      summary: keyedMethodSummaries.changed,
      parameters: channelParameters('subject', 'key'),
      messages: { state: { ...traceHeaders, payload: ref(`${schemaPath}/KeyedState`) } },
    },
  ],
];

const keyedOperations: readonly (readonly [string, JsonObject])[] = [
  ...keyedMethods.map(([method]): readonly [string, JsonObject] => [
    `keyed.${method}`,
    { ...requestOperation(`keyed.${method}`, keyedMethodSummaries[method]), bindings: { nats: { queue: 'q' } } },
  ]),
  ['keyed.changed', { action: 'send', channel: ref('channels/keyed.changed') }],
];

const allMethods = Object.entries<RpcMethodSpec>(verbs);
const allTopics = Object.entries<TopicSpec<MessageName>>(topics);

const channels = (): JsonObject =>
  Object.fromEntries([
    ...allEvents.map(eventChannel),
    ...allTopics.map(topicChannel),
    ...allMethods.flatMap(methodChannels),
    ...keyedChannels,
    ['live', liveChannel],
    ...discoveryKinds.map(discoveryChannel),
  ]);

const operations = (): JsonObject =>
  Object.fromEntries([
    ...allEvents.map(eventOperation),
    ...allTopics.flatMap(topicOperations),
    ...allMethods.map(methodOperation),
    ...keyedOperations,
    ['live', { action: 'send', channel: ref('channels/live') }],
    ...discoveryKinds.map((kind) => [
      `discovery.${kind}`,
      { action: 'receive', channel: ref(`channels/discovery.${kind}`) },
    ]),
  ]);

const description = `docs/nats-interface.md explains how to connect, and has recipes.

Payloads are JSON or CBOR, except for radio messages, which are raw TLV. A reply uses the same format as its request.

Without a \`Content-Type\` header, an empty payload is read as \`{}\`, a payload that starts with \`{\` or \`[\` as JSON, and any
other payload as CBOR.

Field names are camelCase, and times are Unix milliseconds. In JSON, fixed-size byte strings are lower-case hex and
variable-size ones are base64. CBOR must use text map keys, definite-length strings and no tags. Integers are limited to
±(2^53 - 1), and replies encode integers beyond 32 bits as floats.

Clients authenticate with nkeys. \`x-asked-by\` and \`x-answered-by\` list the roles that may call and serve each method.
Validators and devices may also call the methods \`app.<method>\` of an application's own actors.
`;

export const asyncApiDocument = (): JsonObject => ({
  asyncapi: '3.0.0',
  info: { title: 'Isochron', version: 'v1', description, license: { name: 'Apache-2.0' } },
  defaultContentType: contentTypes.json,
  servers: {
    local: {
      host: '127.0.0.1:{port}',
      protocol: 'nats',
      description: 'A server that `isochron up` starts.',
      variables: { port: { description: 'Each cluster gets free ports, which `isochron servers` prints.' } },
    },
  },
  channels: channels(),
  operations: operations(),
  components: {
    parameters: { ...parameters },
    messages: {
      error: {
        summary: 'An error reply.',
        headers: {
          type: 'object',
          required: ['Nats-Service-Error-Code', 'Nats-Service-Error'],
          properties: {
            'Nats-Service-Error-Code': {
              type: 'string',
              pattern: '^[0-9]{3}$',
              description: 'An HTTP-style status code.',
            },
            'Nats-Service-Error': { type: 'string' },
          },
        },
        payload: ref(`${schemaPath}/Error`),
      },
    },
    schemas: {
      ...schemas(),
      Headers: {
        type: 'object',
        properties: {
          'Content-Type': { enum: Object.values(contentTypes) },
          traceparent: { type: 'string', description: 'W3C Trace Context.' },
        },
      },
    },
  },
});

export const asyncApiYaml = (): string =>
  `# Generated from protocol/verbs.ts, topics.ts and events.ts by \`npm run docs\`; a test keeps it up to date.\n${stringify(
    asyncApiDocument(),
    { lineWidth: 120, aliasDuplicateObjects: false },
  )}`;
