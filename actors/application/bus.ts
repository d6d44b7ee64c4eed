/**
 * Wraps the message bus of a node that runs a user's actors. It handles `askNode` and the application's RPC requests
 * (`ask`) to its own node, which NATS would not deliver. It also rejects method names (`verb`) and subjects that a node
 * may not use. Isolated actors reach the same bus through their proxy.
 */
import type { AskOptions, Bus } from '../../bus/bus.ts';
import { decodeFrame, encodePayload } from '../../bus/codec.ts';
import { decorateBus } from '../../bus/decorate.ts';
import { BusNameError, UnknownVerbError } from '../../bus/errors.ts';
import { askTimeoutDefaultMs } from '../../bus/requester.ts';
import { applicationMethodPrefix } from '../../bus/subjects.ts';
import { utf8 } from '../../protocol/bytes.ts';
import { serviceMethods, serviceTimeoutMs } from '../../protocol/service/methods.ts';
import { verbs } from '../../protocol/verbs.ts';
import { runInEmptyContext } from '../../runtime/base/asyncContext.ts';
import { validateBySchema } from '../../runtime/core/messaging/userVerbs.ts';
import { bindToTrace } from '../../runtime/observability/traceCarrier.ts';
import { deadline } from '../../timing/waiting.ts';
import { createServiceMethods, type ServedNode } from '../service/methods.ts';
import type { NodeWorld } from '../world.ts';
import { serviceMethodPrefix } from './api.ts';

/** @param getNode returns the node, which is created after its bus */
export const createApplicationBus = ({ bus, clock, tracing }: NodeWorld, getNode: () => ServedNode): Bus => {
  const askLocalActor = async (verb: string, request: unknown, options: AskOptions = {}): Promise<unknown> => {
    const { format = 'json', signal, timeoutMs = askTimeoutDefaultMs } = options;
    const call = () => getNode().askOwnNode(verb, roundTripPayload(request, format), timeoutMs);
    const reply = await deadline(clock, timeoutMs, call, { what: verb, ...(signal && { signal }) });
    return roundTripPayload(reply ?? {}, format);
  };
  return decorateBus(bus, {
    ask: async (to, verb, request, options) => {
      if (to === bus.node && verb.startsWith(serviceMethodPrefix)) {
        const method = verb.slice(serviceMethodPrefix.length);
        const callInTrace = bindToTrace(tracing, () => callService(getNode(), method, request));
        const call = () => runInEmptyContext(callInTrace);
        return deadline(clock, serviceTimeoutMs, call, { what: method });
      }
      checkMethodName(verb);
      rejectCustomSubject(options?.subject);
      const isLocal = to === bus.node && verb.startsWith(applicationMethodPrefix);
      return isLocal ? askLocalActor(verb, request, options) : bus.ask(to, verb, request, options);
    },
    answer: (verb, handler, customSubject) => {
      checkMethodName(verb);
      rejectCustomSubject(customSubject?.subject);
      return bus.answer(verb, handler, customSubject);
    },
    say: (topic, payload, options) => {
      rejectCustomSubject(options?.subject);
      bus.say(topic, payload, options);
    },
    hear: (topic, handler, customSubject) => {
      rejectCustomSubject(customSubject?.subject);
      return bus.hear(topic, handler, customSubject);
    },
  });
};

/**
 * Rejects an RPC method name that is not built in and lacks the application prefix. NATS permissions would also deny
 * the request, but they give no explanation and do not apply in a simulation.
 */
const checkMethodName = (verb: string): void => {
  if (!Object.hasOwn(verbs, verb) && !verb.startsWith(applicationMethodPrefix))
    throw new BusNameError('verb', verb, `a name that starts with '${applicationMethodPrefix}' on a cluster node`);
};

/** The NATS permissions deny custom subjects, so a one-way message would be lost without an error. */
const rejectCustomSubject = (subject: string | undefined): void => {
  if (subject !== undefined) throw new BusNameError('subject', subject, 'no custom subject on a cluster node');
};

/** Encodes and decodes a payload, so that local and remote receivers get the same value. */
const roundTripPayload = (payload: unknown, format: 'json' | 'cbor'): unknown => {
  if (payload instanceof Uint8Array) return new Uint8Array(payload);
  const { data } = encodePayload(payload, format);
  // Copy the bytes, because the receiver must not get views of the encoder's shared buffer.
  return decodeFrame({ data: typeof data === 'string' ? utf8(data) : new Uint8Array(data) }, format);
};

const callService = async (node: ServedNode, method: string, request: unknown): Promise<unknown> => {
  const handlers = createServiceMethods(node);
  if (!Object.hasOwn(handlers, method)) throw new UnknownVerbError(method);
  const name = method as keyof typeof handlers;
  const handle = handlers[name] as (request: unknown) => Promise<unknown>;
  return handle(await validateBySchema<unknown>(serviceMethods[name].request, request));
};
