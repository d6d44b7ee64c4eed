/** Generates docs/subjects.md from the tables of events, RPC methods and topics. */

import type { z } from 'zod';
import { discoveryKinds } from '../../bus/discovery.ts';
import type { EventSpec, RpcMethodSpec, TopicSpec } from '../../protocol/declaration.ts';
import { events } from '../../protocol/events.ts';
import {
  createSchema,
  getSchema,
  keyedMethodSummaries,
  outcomeSchema,
  sendSchema,
  stateSchema,
} from '../../protocol/keyed/messages.ts';
import { type Role, roles } from '../../protocol/roles.ts';
import { topics } from '../../protocol/topics.ts';
import { verbs } from '../../protocol/verbs.ts';
import { fieldRows } from './schemaFields.ts';

const table = (titles: readonly string[], rows: readonly (readonly string[])[]): readonly string[] => [
  `| ${titles.join(' | ')} |`,
  `|${'---|'.repeat(titles.length)}`,
  ...rows.map((cells) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`),
  '',
];

const roleList = (list: readonly Role[]): string => (list.length === roles.length ? 'all' : list.join(', '));

const receivers = ({ any, answeredBy }: RpcMethodSpec): string =>
  [...(any ? ['`any`'] : []), ...answeredBy.map((role) => (role === 'host' ? '`host`' : role))].join(', ');

const eventRows = Object.entries<EventSpec>(events).map(([topic, { publishedBy, readBy, summary }]) => [
  `\`say.<node>.${topic}\``,
  roleList(publishedBy),
  roleList(readBy),
  summary,
]);

const methods = Object.entries<RpcMethodSpec>(verbs).sort(([a], [b]) => (a < b ? -1 : 1));

const methodRows = methods.map(([method, spec]) => [
  `[\`${method}\`](#${method.replace('.', '').toLowerCase()})`,
  receivers(spec),
  roleList(spec.askedBy),
  spec.summary,
]);

const fieldTable = (kind: string, schema: z.ZodType): readonly string[] => {
  const rows = fieldRows(schema);
  return rows.length === 0
    ? [`The ${kind.toLowerCase()} has no fields.`, '']
    : table([`${kind} field`, 'Type', 'Meaning'], rows);
};

const methodSection = (title: string, request: z.ZodType, reply: z.ZodType): readonly string[] => [
  `### ${title}`,
  '',
  ...fieldTable('Request', request),
  ...fieldTable('Reply', reply),
];

const topicRows = Object.entries<TopicSpec>(topics).map(([topic, { mode, summary }]) => [
  `\`${mode === 'say' ? 'say' : 'tell.<to>'}.<from>.${topic}\``,
  summary,
]);

const otherRows = [
  ['`iso.v1.<cluster>.live.<node>.<actor>`', "An actor's steps, published while a `live.watch` lease is active."],
  ['`iso.v1.<cluster>.ask.<to>.<from>.app.<method>`', 'The methods of [your own actors on a node](node-actors.md).'],
  ['`<subject>.send`', keyedMethodSummaries.send],
  ['`<subject>.create`', keyedMethodSummaries.create],
  ['`<subject>.get`', keyedMethodSummaries.get],
  ['`<subject>.changed.<key>`', keyedMethodSummaries.changed],
  [discoveryKinds.map((kind) => `\`$SRV.${kind}\``).join(', '), 'NATS service discovery, as used by `nats micro`.'],
];

export const subjectsPage = (): string =>
  [
    '# NATS subjects',
    '',
    'This page is generated from the same declarations as the NATS permissions (`npm run docs`). [The NATS interface](nats-interface.md) shows how to use these subjects, and the [AsyncAPI document](asyncapi.yaml) has their schemas.',
    '',
    '## Events',
    '',
    'These JSON events are published under `iso.v1.<cluster>.`.',
    '',
    ...table(['Subject', 'Publishers', 'Subscribers', 'Meaning'], eventRows),
    '## Requests',
    '',
    'Send JSON or CBOR to `iso.v1.<cluster>.ask.<to>.<user>.<method>`. For a role such as validator, `<to>` is the name of a node with that role.',
    '',
    ...table(['Method', '`<to>`', 'Callers', 'Purpose'], methodRows),
    '## Binary messages',
    '',
    'Nodes exchange these signed [binary messages](wire.md) under `iso.v1.<cluster>.`.',
    '',
    ...table(['Subject', 'Meaning'], topicRows),
    '## Other subjects',
    '',
    '`<subject>` is the option that an application passes to [`keyed`](remote.md#the-nats-interface). The subjects on which processes store actors and sync folders are internal; see [Permissions](nats-reference.md#permissions).',
    '',
    ...table(['Subject', 'Purpose'], otherRows),
    '## Request and reply fields',
    '',
    'A `?` marks an optional field, and `[]` stands for each item of a list.',
    '',
    ...methods.flatMap(([method, { request, reply }]) => methodSection(method, request, reply)),
    ...methodSection('Keyed actors: send', sendSchema, outcomeSchema),
    ...methodSection('Keyed actors: create', createSchema, outcomeSchema),
    ...methodSection('Keyed actors: get', getSchema, stateSchema),
    '## Event fields',
    '',
    ...Object.entries<EventSpec>(events).flatMap(([topic, { payload }]) => [
      `### ${topic}`,
      '',
      ...fieldTable('Event', payload),
    ]),
  ].join('\n');
