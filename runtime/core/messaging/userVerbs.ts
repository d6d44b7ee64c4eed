/**
 * Application-defined verbs (RPC methods) and messages. Each is declared once as data, handled by actors (`serves`),
 * and sent in a type-safe way with `ask` and `say`. The bus treats them like the built-in ones.
 */
import type { AnyStateMachine, EventFromLogic, SnapshotFrom } from 'xstate';
import type { AskOptions, Bus, BusMessage, BusRequest, CustomSubject, SendOptions } from '../../../bus/bus.ts';
import { BadRequestError, BusOptionError, ReplyInvalidError } from '../../../bus/errors.ts';
import { isPromiseLike } from '../../../timing/promises.ts';
import { checkOptions } from '../../options/check.ts';
import { optionTable } from '../../options/table.ts';

/**
 * A verb is an RPC method: a named request with a reply, declared with `defineVerb`. `Request` and `Reply` are the
 * types after schema validation, and `RequestInput` and `ReplyInput` those before it.
 */
export interface RpcMethod<Request = unknown, Reply = unknown, RequestInput = Request, ReplyInput = Reply>
  extends CustomSubject {
  /** The method's name, in the form `<feature>.<method>`, such as `shop.price`. */
  readonly name: string;
  /** The schema that validates the request. */
  readonly request?: Schema<RequestInput, Request>;
  /** The schema that validates the reply. */
  readonly reply?: Schema<ReplyInput, Reply>;
}

/** A one-way message type, declared with `defineMessage`. */
export interface MessageType<Payload = unknown, Input = Payload> extends CustomSubject {
  /** The message's name, in the form `<feature>.<message>`, such as `shop.opened`. */
  readonly name: string;
  /** The schema that validates the payload. */
  readonly payload?: Schema<Input, Payload>;
}

/**
 * Declares a verb, which is an RPC method. Actors handle it in `serves`, and callers invoke it with `ask`. The request
 * and reply types come from the schemas or from the type arguments.
 */
export const defineVerb = <Request = unknown, Reply = unknown, RequestInput = Request, ReplyInput = Reply>(
  name: string,
  options: Omit<RpcMethod<Request, Reply, RequestInput, ReplyInput>, 'name'> = {},
): RpcMethod<Request, Reply, RequestInput, ReplyInput> => {
  checkOptions(name, options, optionTable.defineVerb);
  return { ...options, name };
};

/** Declares a one-way message type. Actors handle it in `serves`, and senders publish it with `say`. */
export const defineMessage = <Payload = unknown, Input = Payload>(
  name: string,
  options: Omit<MessageType<Payload, Input>, 'name'> = {},
): MessageType<Payload, Input> => {
  checkOptions(name, options, optionTable.defineMessage);
  return { ...options, name };
};

// ── Sending ─────────────────────────────────────────────────────────────────

export interface RpcCallOptions extends Omit<AskOptions, 'subject'> {
  /** The node that receives the request. Without it, any process that serves the verb's `subject` replies. */
  readonly to?: string;
}

/**
 * Calls a verb (an RPC method) and validates the reply.
 * @throws BusOptionError if there is neither `to` nor a `subject`; ReplyInvalidError if the reply fails validation; the
 * errors of `Bus.ask`, including the handler's error with its code
 */
export const ask = async <Reply, RequestInput>(
  bus: Pick<Bus, 'ask'>,
  verb: RpcMethod<unknown, Reply, RequestInput, unknown>,
  request: RequestInput,
  { to = '', ...options }: RpcCallOptions = {},
): Promise<Reply> => {
  checkOptions(verb.name, options, optionTable.ask);
  const { name, subject, reply } = verb;
  if (to === '' && subject === undefined) throw new BusOptionError('to', `the name of a node that serves ${name}`);
  const rawReply = await bus.ask(to, name, request, to === '' ? { ...options, subject } : options);
  return validateBySchema(
    reply,
    rawReply,
    (field, message) => new ReplyInvalidError(to || 'a responder', name, field, message),
  );
};

export interface PublishOptions extends Omit<SendOptions, 'subject'> {
  /** The node that receives the message. Default: all subscribers. */
  readonly to?: string;
}

/**
 * Publishes a one-way message, or sends it to one node.
 * @throws the errors of `Bus.say`
 */
export const say = <Input>(
  bus: Pick<Bus, 'say' | 'tell'>,
  { name, subject }: MessageType<unknown, Input>,
  payload: Input,
  { to, ...options }: PublishOptions = {},
): void => {
  checkOptions(name, options, optionTable.say);
  if (to !== undefined) bus.tell(to, name, payload, options);
  else bus.say(name, payload, subject === undefined ? options : { ...options, subject });
};

// ── Serving ─────────────────────────────────────────────────────────────────

/** Information about an actor that the runtime has but the machine's snapshot does not. */
export interface ActorRuntimeInfo {
  /** How long the machine has been in its current state, in milliseconds. */
  readonly stateMs: number;
}

export type MethodHandler<M extends AnyStateMachine, Request, ReplyInput> = (
  snapshot: SnapshotFrom<M>,
  request: BusRequest<Request>,
  runtimeInfo: ActorRuntimeInfo,
) => ReplyInput | Promise<ReplyInput>;

/** A handler that involves the machine: the request becomes an event, and a later state provides the reply. */
export interface EventBasedMethodHandler<M extends AnyStateMachine, Request, ReplyInput> {
  readonly event: (request: BusRequest<Request>) => EventFromLogic<M>;
  /** Called after each event until it returns a value other than `undefined`. If it throws, the caller gets the error. */
  readonly reply: (snapshot: SnapshotFrom<M>, request: BusRequest<Request>) => ReplyInput | undefined;
  /** Timeout for the reply, in milliseconds. When it expires, the caller receives `DEADLINE_EXCEEDED`. */
  readonly withinMs: number;
}

/** The first argument of `serves`. `answer` handles an RPC method, and `hear` maps a message to an event. */
export interface HandlerBuilder<M extends AnyStateMachine> {
  /** Serves an RPC method, either with a function or by sending an event to the machine. */
  answer<Request, ReplyInput>(
    verb: RpcMethod<Request, unknown, unknown, ReplyInput>,
    answer: MethodHandler<M, Request, ReplyInput> | EventBasedMethodHandler<M, Request, ReplyInput>,
  ): HandlerBinding;
  /**
   * Subscribes to a message and converts it to an event. Return undefined to ignore the message, or `refused` to reject
   * it.
   */
  hear<Payload>(
    message: MessageType<Payload, unknown>,
    event: (
      message: ReceivedMessage<Payload>,
      snapshot: SnapshotFrom<M>,
    ) => EventFromLogic<M> | { readonly refused: string } | undefined,
  ): HandlerBinding;
}

type ReceivedMessage<Payload> = Omit<BusMessage, 'payload'> & { readonly payload: Payload };

/** One entry in the list that `serves` returns. */
export type HandlerBinding =
  | { readonly verb: RpcMethod; readonly answer: unknown }
  | { readonly message: MessageType; readonly event: unknown };

export const handlerBuilder = {
  answer: (verb: RpcMethod, answer: unknown): HandlerBinding => ({ verb, answer }),
  hear: (message: MessageType, event: unknown): HandlerBinding => ({ message, event }),
};

// ── Schemas ────────────────────────────────────────────────────────────────────

/**
 * The subset of Standard Schema (standardschema.dev) that Isochron uses. Zod, Valibot, ArkType and others implement it.
 */
export interface Schema<Input = unknown, Output = Input> {
  /** The properties that the Standard Schema specification defines. */
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
    readonly validate: (value: unknown) => ValidationResult<Output> | Promise<ValidationResult<Output>>;
  };
}

type ValidationResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly ValidationIssue[] };

interface ValidationIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** Creates the error for an invalid value. */
type ErrorFactory = (field: string, message: string) => Error;

const badRequest: ErrorFactory = (field, message) => new BadRequestError(field, message);

/**
 * Validates a value and returns the schema's output. The result is a promise only if the schema is asynchronous.
 * Without a schema, every value is valid.
 * @throws the error that `toError` creates from the first issue; by default BadRequestError
 */
export const validateBySchema = <T>(
  schema: Schema<unknown, T> | undefined,
  value: unknown,
  toError: ErrorFactory = badRequest,
): T | PromiseLike<T> => {
  if (schema === undefined) return value as T;
  const result = schema['~standard'].validate(value);
  return isPromiseLike(result) ? result.then((asyncResult) => unwrap(asyncResult, toError)) : unwrap(result, toError);
};

const unwrap = <T>(result: ValidationResult<T>, toError: ErrorFactory): T => {
  if (result.issues === undefined) return result.value;
  const [{ path = [], message } = { message: 'invalid' }] = result.issues;
  const field = path.map((part) => String(typeof part === 'object' ? part.key : part)).join('.');
  throw toError(field || '(root)', message);
};
