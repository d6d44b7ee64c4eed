/** Checks that docs/asyncapi.yaml matches the code. `npm run check` validates it against the specification. */

import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { permissionsFor } from '../../bus/permissions.ts';
import { type EventTopic, events } from '../../protocol/events.ts';
import { getSchema, outcomeSchema, sendSchema, stateSchema } from '../../protocol/keyed/messages.ts';
import { topics } from '../../protocol/topics.ts';
import { type Verb, verbs } from '../../protocol/verbs.ts';
import { asyncApiDocument, asyncApiYaml } from '../../scripts/reference/asyncapi.ts';
import { eventExamples, keyedExamples, methodExamples } from '../../scripts/reference/natsExamples.ts';

const written = readFileSync(new URL('../../docs/asyncapi.yaml', import.meta.url), 'utf8');

it('docs/asyncapi.yaml is up to date (npm run docs)', { tags: 'slow' }, () => {
  expect(written).toBe(asyncApiYaml());
});

it('every RPC method and topic has an AsyncAPI 3 operation', () => {
  const { asyncapi, operations } = asyncApiDocument() as { asyncapi: string; operations: object };
  expect(asyncapi).toBe('3.0.0');
  expect(Object.keys(operations)).toEqual(
    expect.arrayContaining([
      ...Object.keys(verbs),
      ...Object.keys(events),
      ...Object.keys(topics).map((topic) => expect.stringContaining(topic)),
    ]),
  );
});

it('every RPC method and permitted request subject has a channel', () => {
  const { channels } = asyncApiDocument() as { channels: Record<string, { address: string | null }> };
  const addresses = Object.values(channels).map(({ address }) => address);
  for (const verb of Object.keys(verbs)) expect(addresses).toContain(`iso.v1.{cluster}.ask.{to}.{from}.${verb}`);
  const { publish } = permissionsFor('{cluster}'.replace(/[{}]/g, ''), 'host', 'host');
  const asked = publish
    .filter((subject) => subject.includes('.ask.'))
    .map((subject) => subject.replace('.cluster.', '.{cluster}.').replace('ask.*.host', 'ask.{to}.{from}'));
  expect(addresses).toEqual(expect.arrayContaining(asked));
});

it('every reference resolves', { tags: 'slow' }, () => {
  const document = parse(written) as Record<string, unknown>;
  const references = [...written.matchAll(/\$ref: ["']?#\/([^"'\s]+)/g)].map((match) => match[1] ?? '');
  expect(references.length).toBeGreaterThan(50);
  for (const reference of new Set(references)) {
    // Names contain dots but never slashes, so splitting on slashes is safe.
    const found = reference
      .split('/')
      .reduce<unknown>((at, key) => (at as Record<string, unknown> | undefined)?.[key], document);
    expect([reference, found !== undefined]).toEqual([reference, true]);
  }
});

it('every example matches its schema', () => {
  for (const [topic, example] of Object.entries(eventExamples))
    expect(events[topic as EventTopic].payload.parse(example)).toEqual(example);
  for (const [verb, { request, reply }] of Object.entries(methodExamples)) {
    expect(verbs[verb as Verb].request.parse(request)).toEqual(request);
    expect(verbs[verb as Verb].reply.parse(reply)).toEqual(reply);
  }
  const { get, send } = keyedExamples;
  expect({ request: sendSchema.parse(send.request), reply: outcomeSchema.parse(send.reply) }).toEqual(send);
  expect({ request: getSchema.parse(get.request), reply: stateSchema.parse(get.reply) }).toEqual(get);
});
