/**
 * The interface of the bus: broadcast (`say`), message (`tell`), request (`ask`) and inspection (`live`). `NatsBus` and
 * `MemoryBus` implement it and pass the same tests. Nodes communicate only through it; actors of one node never use it.
 */

/** Encoding of a payload. Radio messages are raw TLV, all others JSON or CBOR. */
export type Format = 'json' | 'cbor' | 'tlv';

/** A received say or tell, decoded. `payload` is a `Uint8Array` exactly when `format` is `tlv`. */
export interface BusMessage<Topic extends string = string> {
  /** The sender, from the subject: the server only lets a node publish under its own name. */
  readonly from: string;
  /** `<concern>.<message>`. */
  readonly topic: Topic;
  readonly payload: unknown;
  readonly format: Format;
  readonly traceparent?: string;
}

/** A received ask, decoded and checked against the request schema of its verb. */
export interface BusRequest<Payload = unknown> {
  readonly from: string;
  /** `<concern>.<verb>`. */
  readonly verb: string;
  readonly payload: Payload;
  readonly format: Format;
  readonly traceparent?: string;
  /** It was sent to `any`, so another node might have received it instead. */
  readonly any?: true;
}

export type MessageHandler = (message: BusMessage) => void;
/** Returns the reply. A thrown `IsochronError` becomes a typed error reply, any other error `INTERNAL` (500). */
export type RequestHandler = (request: BusRequest) => unknown | Promise<unknown>;
export type Unsubscribe = () => void;

export type BusStatus =
  | { readonly type: 'connected'; readonly server: string }
  /** `reason`: why the last attempt failed, if known; reported again when it changes. */
  | { readonly type: 'reconnecting'; readonly reason?: string }
  | { readonly type: 'slowConsumer'; readonly pending: number }
  | { readonly type: 'denied'; readonly subject: string; readonly operation: 'publish' | 'subscribe' }
  | { readonly type: 'closed' };

/** Where a verb or message of a program's own is found besides the subjects of its node. */
export interface OwnSubject {
  /** A subject of its own, such as `shop.price`, which any NATS client can use. */
  readonly subject?: string | undefined;
  /** One sentence for those who discover it. */
  readonly summary?: string | undefined;
}

export interface SendOptions {
  /** Replaces the subject, for messages of a program's own. Only for `say`. */
  readonly subject?: string | undefined;
  /** Default: JSON; a `Uint8Array` payload is always sent as TLV. */
  readonly format?: 'json' | 'cbor';
  /**
   * What happens while the server is away. `drop` (default): the message is dropped and counted, because a late beacon
   * does harm. `keep`: it is sent in order after the reconnect; the number of kept messages is limited.
   */
  readonly offline?: 'drop' | 'keep';
  readonly traceparent?: string;
}

export interface AskOptions {
  /** Replaces the subject, for verbs of a program's own; `to` is then only named in errors. */
  readonly subject?: string | undefined;
  /** Default: 5 000, at most 55 000, because the server forgets after a minute who may reply. */
  readonly timeoutMs?: number;
  readonly format?: 'json' | 'cbor';
  readonly signal?: AbortSignal;
  readonly traceparent?: string;
  /**
   * Called with each further reply to the same question until its timeout: only another machine with the name of the one
   * that was asked gives one. Actors in threads hear none.
   */
  readonly also?: (reply: unknown) => void;
}

export interface Bus {
  /** Name of this node: the `<from>` of everything it sends. */
  readonly node: string;
  readonly cluster: string;
  status(): BusStatus;
  onStatus(listener: (status: BusStatus) => void): Unsubscribe;

  /** Broadcasts to all other nodes. @throws PayloadTooLargeError */
  say(topic: string, payload: unknown, options?: SendOptions): void;
  /** Sends a message to one node. @throws PayloadTooLargeError */
  tell(to: string, topic: string, payload: unknown, options?: SendOptions): void;
  /**
   * Sends a request and resolves with the reply; `any` means one ready validator.
   * @throws AskTimeoutError, NoRespondersError, BusUnavailableError, PayloadTooLargeError, RemoteError
   */
  ask(to: string, verb: string, request?: unknown, options?: AskOptions): Promise<unknown>;

  /** Subscribes to broadcasts (`say`) on `topic`, or on its own subject. */
  hear(topic: string, handler: MessageHandler, own?: OwnSubject): Unsubscribe;
  /** Subscribes to messages to this node (`tell`) on `topic`. */
  receive(topic: string, handler: MessageHandler): Unsubscribe;
  /**
   * Answers requests for `verb`; with `own` it may be one that the table of verbs does not have.
   * @throws VERB_TAKEN if it has a handler already; UnknownVerbError
   */
  answer(verb: string, handler: RequestHandler, own?: OwnSubject): Unsubscribe;
  /** Joins or leaves the queue group that answers requests to `any` (validators only; others ignore it). */
  setReady(ready: boolean): void;
  /** Sends no message and answers only these verbs from now on; `undefined` ends that. Questions of its own still go out. */
  answerOnly(verbs: readonly string[] | undefined): void;

  /** Publishes an inspection envelope on `live.<node>.<actor>`. */
  live(actor: string, envelope: unknown): void;
  /** Subscribes to another node's inspection stream; `actor` may be `*`. */
  watch(node: string, actor: string, handler: (actor: string, envelope: unknown) => void): Unsubscribe;

  /** Resolves when everything sent so far has reached the server. */
  flush(): Promise<void>;
  /** Handles what has arrived, then closes. */
  drain(): Promise<void>;
}

// ── What the bus needs ──────────────────────────────────────────────────────

/**
 * Time and timers in milliseconds. World's `Clock`, `Random` and `Metrics` have the types below, so production and
 * simulation only pass in different ones.
 */
export interface BusClock {
  now(): number;
  elapsed(): number;
  after(delayMs: number, run: () => void): object;
  cancel(timer: object): void;
  soon(run: () => void): void;
}

export interface BusRandom {
  bytes(length: number): Uint8Array;
  /** Uniform in [0, 1). */
  fraction(): number;
}

export interface BusMetrics {
  count(name: string, labels?: Readonly<Record<string, string>>, by?: number): void;
}

/** Why a message was not sent or not delivered. */
type RefusalReason =
  | 'malformed'
  | 'unsupportedFormat'
  | 'badName'
  | 'badReplySubject'
  | 'handlerFailed'
  | 'slowConsumer'
  | 'replyFailed'
  | 'offline'
  | 'outboxFull'
  | 'closed';

/** One such message, for logs. */
export interface BusRefusal {
  readonly reason: RefusalReason;
  readonly subject: string;
  readonly error?: unknown;
}

// ── What carries its messages ───────────────────────────────────────────────

export interface FrameHeaders {
  /** Status of a server message (503: no responders), otherwise 0. */
  readonly code: number;
  /** Returns '' if there is no such header. */
  get(name: string, match?: 'insensitive'): string;
}

/** A message from the carrier. */
export interface Frame {
  readonly subject: string;
  readonly data: Uint8Array;
  /** Undefined or empty if no reply is wanted. */
  readonly reply?: string;
  readonly headers?: FrameHeaders;
  /** The payload as text, without creating `data`; undefined if it may not be UTF-8. Only some carriers have this. */
  text?(): string | undefined;
  /** The first byte of the payload, without creating `data`; undefined if it is empty. Only some carriers have this. */
  firstByte?(): number | undefined;
}

export type FrameHandler = (frame: Frame) => void;
export type HeaderList = readonly (readonly [name: string, value: string])[];

/**
 * The interface between the bus and its carrier. All rules of the bus are above it, so NATS and its in-memory twin can
 * only differ below. A NATS message already has the type `Frame` and needs no wrapper.
 */
export interface Transport {
  readonly connected: boolean;
  /** Largest size of headers and payload that the server accepts, in bytes; the last known one while it is away. */
  readonly maxPayload: number;
  /** The state of the connection: connected, reconnecting or closed. */
  status(): BusStatus;
  /** Also reports `denied` and `slowConsumer`, which are events and not states. */
  onStatus(listener: (status: BusStatus) => void): Unsubscribe;
  /** Call it only while connected, and check the size first. */
  publish(subject: string, data: string | Uint8Array, headers: HeaderList | undefined, reply: string | undefined): void;
  /** Survives reconnects. A `lasting` subscription (the inbox for replies) also survives `stopReceiving`. */
  subscribe(subject: string, queue: string | undefined, handler: FrameHandler, lasting?: boolean): Unsubscribe;
  flush(): Promise<void>;
  /** Ends the subscriptions; resolves when all received messages have been delivered. */
  stopReceiving(): Promise<void>;
  close(): Promise<void>;
}
