/** One keyed definition behind `httpHandler`, in virtual time and without a server. */
import type { AnyStateMachine } from 'xstate';
import {
  type AccessGrant,
  type ActorDefinition,
  type HttpHandlerOptions,
  httpHandler,
  type KeyedOptions,
  keyed,
} from '../../../index.ts';
import { createDeployment, type StorageKind } from '../durable/deployment.ts';

export const startGateway = async <M extends AnyStateMachine>(
  definition: ActorDefinition<M>,
  options: Partial<HttpHandlerOptions<string, boolean | AccessGrant>> = {},
  keyedOptions: KeyedOptions<NoInfer<M>> = { project: (view) => view },
  storage: StorageKind | ReturnType<typeof createDeployment> = 'a local store',
) => {
  const deployment = typeof storage === 'string' ? createDeployment(storage) : storage;
  const { settle } = deployment;
  const actor = definition.name;
  const process = await deployment.start([keyed(definition, keyedOptions)]);
  const handler = httpHandler(process.system, { [actor]: definition }, { authorize: () => true, ...options });
  const fetch = (path: string, headers: object = {}, body?: object) => {
    const init = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) };
    return handler(
      new Request(`http://app/${path}`, { ...init, headers: { 'content-type': 'application/json', ...headers } }),
    );
  };
  const json = async (responding: Promise<Response>): Promise<Record<string, unknown>> => {
    const response = await settle(responding);
    return { httpStatus: response.status, ...((await response.json()) as object) };
  };
  /** Collects the text of a stream as it arrives. */
  const collect = async (responding: Promise<Response>) => {
    const { status, headers, body } = await settle(responding);
    const reader = body!.getReader();
    const stream = { status, headers, text: '', hasEnded: false, cancel: () => reader.cancel() };
    const readAll = async (): Promise<void> => {
      for (let read = await reader.read(); !read.done; read = await reader.read())
        stream.text += Buffer.from(read.value);
      stream.hasEnded = true;
    };
    void readAll();
    await deployment.clock.advance(10);
    return stream;
  };
  return {
    ...process,
    deployment,
    settle,
    handler,
    fetch,
    get: (key: string) => json(fetch(`${actor}/${key}`)),
    post: (key: string, event: object, headers = {}) => json(fetch(`${actor}/${key}`, headers, event)),
    follow: (key: string, headers = {}) =>
      collect(fetch(`${actor}/${key}`, { accept: 'text/event-stream', ...headers })),
    followMany: (keys: readonly string[], lastId?: string) =>
      collect(fetch('-/subscriptions', {}, { subscriptions: keys.map((key) => ({ actor, key, lastId })) })),
  };
};
