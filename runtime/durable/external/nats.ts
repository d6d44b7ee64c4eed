/**
 * The NATS interface of keyed actors, which `keyed(definition, { subject })` enables. Every process serves
 * `<subject>.send`, `.create` and `.get` in one queue group, and routes each request to the owner of its key. Only the
 * owner publishes on `<subject>.changed.<token>`, so subscribers need no lease and get no duplicates from other processes.
 *
 * The owner is the process that currently runs an actor, and the token is the actor's key, encoded for a subject.
 */
import type { Unsubscribe } from '../../../bus/bus.ts';
import { errorText } from '../../../protocol/errors.ts';
import { createSchema, getSchema, keyedMethodSummaries, sendSchema } from '../../../protocol/keyed/messages.ts';
import type { MachineView } from '../../core/machine/view.ts';
import type { KeyedActors } from '../../core/messaging/keyedActors.ts';
import { type Schema, validateBySchema } from '../../core/messaging/userVerbs.ts';
import type { World } from '../../world/world.ts';
import { remoteScopeOf } from '../activation/requestScopes.ts';
import { storedView } from '../keyed/queries/storedActor.ts';
import { decodeRecord, tokenOf } from '../record.ts';
import { createKeyedActor, requestKeyedActor } from '../requests.ts';
import {
  checkExternalEvent,
  checkKey,
  parseExternalInput,
  projectOutcomeView,
  toWireOutcome,
} from './externalRequest.ts';
import { type ProjectionSource, projectView } from './projection.ts';

/** Serves requests until the returned function is called. */
export const serveKeyed = (actors: KeyedActors, subject: string, { bus, log }: World): Unsubscribe => {
  const { definition } = actors;
  const serve = <T extends { readonly key: string }>(
    method: 'send' | 'create' | 'get',
    schema: Schema<unknown, T>,
    handle: (request: T, token: string) => Promise<unknown>,
  ): Unsubscribe =>
    bus.answer(
      `keyed-${definition.name}.${method}`,
      async ({ payload }) => {
        const request = await validateBySchema(schema, payload);
        checkKey(definition, request.key);
        return handle(request, tokenOf(definition.name, request.key));
      },
      { subject: `${subject}.${method}`, summary: keyedMethodSummaries[method], rejectsRoundedIntegers: true },
    );
  const unsubscribers = [
    serve('send', sendSchema, async ({ key, event, id }, token) => {
      await checkExternalEvent(definition, event);
      const actor = { actors, token, key };
      const result = await requestKeyedActor(actor, event, { id }, remoteScopeOf(undefined));
      return toWireOutcome(result, projectOutcomeView(actor, result, log));
    }),
    serve('create', createSchema, async ({ key, input }, token) => {
      const actor = { actors, token, key };
      const result = await createKeyedActor(actor, await parseExternalInput(actors, input));
      return toWireOutcome(result, projectOutcomeView(actor, result, log));
    }),
    serve('get', getSchema, async ({ key }, token) => stateMessage(actors, key, await actors.reading.peek(token))),
  ];
  return () => {
    for (const release of unsubscribers.splice(0)) release();
  };
};

const stateMessage = (actors: ProjectionSource, key: string, view: MachineView | undefined) => ({
  key,
  view: view ? projectView(actors, view) : null,
});

/** Returns a function that publishes a committed record's state. It never throws, because the commit has succeeded. */
export const createChangePublisher =
  (actors: ProjectionSource, subject: string, { bus, log }: World) =>
  (token: string, key: string, data: Uint8Array | undefined): void => {
    const { definition } = actors;
    try {
      const view = data && storedView(definition, token, decodeRecord(data));
      bus.say(`keyed-${definition.name}.changed`, stateMessage(actors, key, view), {
        subject: `${subject}.changed.${token}`,
      });
    } catch (error) {
      log.warn('change_not_published', { actor: definition.name, key, error: errorText(error) });
    }
  };
