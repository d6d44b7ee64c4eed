/**
 * The message bus interface: broadcast (`say`), unicast (`tell`), request/reply (`ask`) and inspection (`live`).
 * The NATS bus and the in-memory bus pass the same contract tests. Nodes communicate only through the bus;
 * actors on the same node do not use it.
 *
 * Terms: a *verb* is an RPC method, and a *topic* is the name of a one-way message. Both begin with the feature that
 * they belong to, as in `epoch.get`. The address `any` stands for any one validator (a node that can become the
 * cluster's leader) that is ready.
 */

/** The encoding of a payload. Beacons and other signed radio messages use the binary type-length-value format (TLV). */
export type Format = 'json' | 'cbor' | 'tlv';

/** A decoded broadcast or unicast message. `payload` is a `Uint8Array` if and only if `format` is `tlv`. */
export interface BusMessage<Topic extends string = string> {
  /** The sender, taken from the subject. The server lets a node publish only under its own name. */
  readonly from: string;
  /** The topic, in the form `<feature>.<message>`. */
  readonly topic: Topic;
  readonly payload: unknown;
  readonly format: Format;
  readonly traceparent?: string;
}

/** A decoded request that has been validated against its RPC method's schema. */
export interface BusRequest<Payload = unknown> {
  /** The caller's name. */
  readonly from: string;
  /** The RPC method, in the form `<feature>.<method>`, such as `epoch.get`. */
  readonly verb: string;
  /** The decoded request body. */
  readonly payload: Payload;
  /** The encoding in which the request arrived. */
  readonly format: Format;
  /** The caller's W3C trace context, if it sent one. */
  readonly traceparent?: string;
  /**
   * Set if the request was load-balanced across the validators (address `any`) instead of sent to this node by name.
   */
  readonly any?: true;
  /** The caller's timeout, if the request has a timeout header. */
  readonly timeoutMs?: number;
}

export type MessageHandler = (message: BusMessage) => void;
/**
 * Returns the reply. A thrown `IsochronError` becomes an error reply with its code, and any other error becomes
 * `INTERNAL` (500).
 */
export type RequestHandler = (request: BusRequest) => unknown | Promise<unknown>;
export type Unsubscribe = () => void;

export type BusStatus =
  | { readonly type: 'connected'; readonly server: string }
  /** `reason` explains the last failed attempt, if known. The status is reported again when the reason changes. */
  | { readonly type: 'reconnecting'; readonly reason?: string }
  | { readonly type: 'slowConsumer'; readonly pending: number }
  | { readonly type: 'denied'; readonly subject: string; readonly operation: 'publish' | 'subscribe' }
  | { readonly type: 'closed' };

/** Exposes an application-defined RPC method or message on a custom NATS subject. */
export interface CustomSubject {
  /** A plain subject, such as `shop.price`, that any NATS client can use. */
  readonly subject?: string | undefined;
  /** A one-sentence description for service discovery. */
  readonly summary?: string | undefined;
}

export interface AnswerOptions extends CustomSubject {
  /** Rejects a JSON request that contains an integer which parsing would round. */
  readonly rejectsRoundedIntegers?: true;
}

export interface SendOptions {
  /** Overrides the subject of an application-defined message. Applies to `say` only. */
  readonly subject?: string | undefined;
  /** The encoding. Default: JSON. A `Uint8Array` payload is always sent as TLV. */
  readonly format?: 'json' | 'cbor';
  /**
   * What happens while the server is unreachable. With `drop`, the message is dropped and counted. With `keep`, it is
   * buffered, up to a limit, and sent in order after the reconnect. Default: `drop`, because stale messages such as
   * beacons do harm.
   */
  readonly offline?: 'drop' | 'keep';
  readonly traceparent?: string;
}

export interface AskOptions {
  /**
   * Overrides the subject of an application-defined RPC method. The `to` argument is then used only in error messages.
   */
  readonly subject?: string | undefined;
  /**
   * The timeout in milliseconds. Default: 5,000. The maximum is 55,000, because the server's permission to reply
   * expires after a minute.
   */
  readonly timeoutMs?: number;
  readonly format?: 'json' | 'cbor';
  readonly signal?: AbortSignal;
  readonly traceparent?: string;
  /**
   * Called with each additional reply that arrives before the timeout. A second reply means that two machines share a
   * node name. Not supported for isolated actors.
   */
  readonly also?: (reply: unknown) => void;
}

export interface Bus {
  /** This node's name, which is the sender of everything that it publishes. */
  readonly node: string;
  /** The cluster ID, which is part of every subject. */
  readonly cluster: string;
  /** Returns the current status of the connection. */
  status(): BusStatus;
  /** Calls `listener` whenever the status of the connection changes. */
  onStatus(listener: (status: BusStatus) => void): Unsubscribe;

  /**
   * Broadcasts a message to all other nodes.
   * @throws PayloadTooLargeError
   */
  say(topic: string, payload: unknown, options?: SendOptions): void;
  /** Sends a message to one node. @throws PayloadTooLargeError */
  tell(to: string, topic: string, payload: unknown, options?: SendOptions): void;
  /**
   * Sends a request and resolves with the reply. The address `any` selects one ready validator.
   * @throws AskTimeoutError, NoRespondersError, BusUnavailableError, PayloadTooLargeError, RemoteError
   */
  ask(to: string, verb: string, request?: unknown, options?: AskOptions): Promise<unknown>;

  /** Subscribes to broadcasts (`say`) on `topic`, or on a custom subject. */
  hear(topic: string, handler: MessageHandler, customSubject?: CustomSubject): Unsubscribe;
  /** Subscribes to the messages on `topic` that are sent to this node (`tell`). */
  receive(topic: string, handler: MessageHandler): Unsubscribe;
  /**
   * Handles requests for `verb`. With `customSubject`, the verb may be application-defined.
   * @throws `VERB_TAKEN` if the verb already has a handler; UnknownVerbError
   */
  answer(verb: string, handler: RequestHandler, customSubject?: AnswerOptions): Unsubscribe;
  /** Joins or leaves the queue group that serves requests to `any`. It has no effect on devices and clients. */
  setReady(ready: boolean): void;
  /**
   * Restricts the node to serving these RPC methods, and suppresses its outgoing messages except for requests. Pass
   * `undefined` to lift the restriction.
   */
  answerOnly(verbs: readonly string[] | undefined): void;

  /** Publishes an actor's event or state for inspection tools, on the subject `live.<node>.<actor>`. */
  live(actor: string, envelope: unknown): void;
  /** Subscribes to another node's inspection stream; `actor` may be `*`. */
  watch(node: string, actor: string, handler: (actor: string, envelope: unknown) => void): Unsubscribe;

  /** Resolves when the server has received everything sent so far. */
  flush(): Promise<void>;
  /** Finishes handling the received messages, and then closes the bus. */
  drain(): Promise<void>;
}

// ── Dependencies ────────────────────────────────────────────────────────────

export interface BusRandom {
  bytes(length: number): Uint8Array;
  /** Returns a uniform number in [0, 1). */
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

/** A message that was not sent or not delivered, for logging. */
export interface BusRefusal {
  readonly reason: RefusalReason;
  readonly subject: string;
  readonly error?: unknown;
}

// ── Transports ──────────────────────────────────────────────────────────────

export interface FrameHeaders {
  /** The status code of a server message (503 means no responders), or 0. */
  readonly code: number;
  /** Returns '' if there is no such header. */
  get(name: string, match?: 'insensitive'): string;
}

/** A raw message from the transport. */
export interface Frame {
  readonly subject: string;
  readonly data: Uint8Array;
  /** The reply subject. It is undefined or empty if no reply is expected. */
  readonly reply?: string;
  readonly headers?: FrameHeaders;
  /**
   * An optional fast path that returns the payload as text without allocating `data`. Returns undefined if the payload
   * might be invalid UTF-8.
   */
  text?(): string | undefined;
  /**
   * An optional fast path that returns the payload's first byte without creating `data`, or undefined if it is empty.
   */
  firstByte?(): number | undefined;
}

export type FrameHandler = (frame: Frame) => void;
export type HeaderList = readonly (readonly [name: string, value: string])[];

/**
 * The interface between the bus and its transport. All protocol rules are implemented above it, so they are the same
 * for NATS and the in-memory transport. A NATS message already satisfies `Frame` and needs no wrapper.
 */
export interface Transport {
  readonly connected: boolean;
  /** The server's size limit for headers plus payload, in bytes. While disconnected, this is the last known limit. */
  readonly maxPayload: number;
  /** Returns the connection state: connected, reconnecting or closed. */
  status(): BusStatus;
  /**
   * Subscribes to connection state changes. The listener also receives the one-off events `denied` and `slowConsumer`.
   */
  onStatus(listener: (status: BusStatus) => void): Unsubscribe;
  /** The caller must check that the transport is connected and that the message is within `maxPayload`. */
  publish(subject: string, data: string | Uint8Array, headers: HeaderList | undefined, reply: string | undefined): void;
  /**
   * Subscriptions survive reconnects. A `lasting` subscription, such as the reply inbox, also survives `stopReceiving`.
   */
  subscribe(subject: string, queue: string | undefined, handler: FrameHandler, lasting?: boolean): Unsubscribe;
  flush(): Promise<void>;
  /** Drains the subscriptions, and resolves when all received messages have been delivered. */
  stopReceiving(): Promise<void>;
  close(): Promise<void>;
}
