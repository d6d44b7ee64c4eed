/** Authenticates to NATS servers, and explains authentication failures. */
import { type Authenticator, errors, type NatsConnection } from 'nats';
import { fromUtf8, toBase64, utf8 } from '../../protocol/bytes.ts';
import { errorText } from '../../protocol/errors.ts';
import { encodeNkeyPublic, nkeySigner } from '../../protocol/nkeys.ts';
import { BusDeniedError, BusOptionError, BusUnavailableError } from '../errors.ts';
import { checkInboxPrefix } from '../subjects.ts';
import { openConnection } from './natsPrivate.ts';
import type { RefusalBackoff } from './refusals.ts';
import { type BusTls, checkServers, loginTimeoutMs } from './servers.ts';

/** The ping interval. After two unanswered pings the connection counts as lost, which takes less than 10 s. */
const pingIntervalMs = 3_000;
/** nats.js cannot turn its pings off, so a connection with its own keep-alive sends one a day. */
const unusedPingIntervalMs = 86_400_000;
/**
 * The expected format of a server nonce, which is currently 11 characters long. Nonces are checked so that a server
 * cannot trick this node into signing an arbitrary message.
 */
const noncePattern = /^[A-Za-z0-9_-]{11,64}$/;

export interface ServerLogin {
  /**
   * The server URLs, such as `nats://127.0.0.1:4222`, as an array or a comma-separated list. They are tried in order. A
   * remote server requires `tls://`, `tls` or `insecure`. The first URL may contain a token, or a user and password:
   * `nats://user:password@host`.
   */
  readonly servers: string | readonly string[];
  /** The nkey seed (`SU…`), for servers that use nkey authentication. */
  readonly seed?: string | Uint8Array;
  /** The contents of a `.creds` file, for servers whose users are managed with `nsc`. */
  readonly creds?: string | Uint8Array;
  readonly user?: string;
  readonly pass?: string;
  readonly token?: string;
  readonly tls?: BusTls;
  /** Allows remote connections without TLS, for networks that are already private. */
  readonly insecure?: boolean;
  /** The prefix of reply subjects, for a user that may not subscribe to `_INBOX.>`. Default: `_INBOX`. */
  readonly inboxPrefix?: string;
  /** Called if a server's certificate is not yet valid according to this machine's clock. */
  readonly onClockBehind?: (validFrom: Date) => void;
}

interface ConnectorOptions extends ServerLogin {
  /** The connection's name. */
  readonly node: string;
  /** Whether the connection receives its own messages. */
  readonly echo: boolean;
  /** Whether the caller detects a dead connection itself. */
  readonly hasKeepAlive?: boolean;
  readonly refusals?: RefusalBackoff | undefined;
}

/**
 * Validates the options and returns a function that opens a connection, which then reconnects indefinitely. That
 * function rejects with BusUnavailableError or BusDeniedError.
 * @param delayMs returns the backoff before a server is retried
 * @throws TlsRequiredError, BusOptionError
 */
export const createConnector = (options: ConnectorOptions, delayMs: () => number): (() => Promise<NatsConnection>) => {
  const { servers, shown: displayUrls, login: urlCredentials, tls } = checkServers(options);
  const credentials = { ...urlCredentials, ...options };
  const { authenticator, describeRejection } = createAuthenticator(credentials);
  const { user, pass, token, inboxPrefix } = credentials;
  const settings = {
    servers,
    noRandomize: true,
    name: options.node,
    noEcho: !options.echo,
    noAsyncTraces: true,
    maxReconnectAttempts: -1,
    // Keep reconnecting after an authentication error, because a server that restarts with a new configuration may
    // reject valid credentials for a while.
    ignoreAuthErrorAbort: true,
    timeout: loginTimeoutMs,
    pingInterval: options.hasKeepAlive ? unusedPingIntervalMs : pingIntervalMs,
    authenticator,
    ...(user === undefined ? {} : { user, pass: pass ?? '' }),
    ...(token === undefined ? {} : { token }),
    ...(inboxPrefix === undefined ? {} : { inboxPrefix: checkInboxPrefix(inboxPrefix) }),
    ...(tls === undefined ? {} : { tls }),
  };
  return () =>
    openConnection(settings, delayMs, options.refusals).catch((cause: unknown) => {
      if (cause instanceof BusDeniedError) throw cause;
      if (cause instanceof errors.AuthorizationError)
        throw new BusDeniedError(
          `${servers.length > 1 ? 'one of the servers' : 'the server'} at ${displayUrls} ${describeRejection()}`,
          { cause },
        );
      // If a socket closes without an error, nats.js reports only that Node.js has provided none.
      const isClosed = cause instanceof errors.ConnectionError && cause.cause === undefined;
      const reason = isClosed ? 'the connection was closed before the server answered' : errorText(cause);
      throw new BusUnavailableError(`no NATS server at ${displayUrls}: ${reason}`, {
        cause,
        server: displayUrls,
      });
    });
};

type SuppliedCredentials = Pick<ServerLogin, 'seed' | 'creds' | 'user' | 'token'>;

/**
 * Creates an authenticator that signs the server's nonce, and nothing else, with the nkey. It uses OpenSSL, because the
 * JavaScript signing in nats.js adds 40 ms to startup.
 */
export const createAuthenticator = (
  credentials: SuppliedCredentials,
): { readonly authenticator: Authenticator; readonly describeRejection: () => string } => {
  const { jwt, seed }: Credentials =
    credentials.creds === undefined ? { seed: credentials.seed } : parseCredsFile(credentials.creds);
  const signer = seed === undefined ? undefined : nkeySigner(asText(seed));
  // A server sends a nonce only if it has nkey users. Remember that, so that a rejection can name the expected kind of
  // credentials.
  let usesNkeys = false;
  const authenticator: Authenticator = (nonce) => {
    usesNkeys = nonce !== undefined;
    if (signer === undefined) return undefined;
    if (nonce !== undefined && !noncePattern.test(nonce))
      throw new BusDeniedError('the server sent a malformed nonce, so the client did not sign it');
    const nkey = encodeNkeyPublic(signer.publicKey);
    const sig = nonce === undefined ? '' : toBase64(signer.sign(utf8(nonce)));
    return { nkey, sig, ...(jwt === undefined ? {} : { jwt }) };
  };
  const keyDescription = (jwt && 'these credentials') ?? (seed && 'this key');
  const credentialsDescription =
    keyDescription ?? (credentials.user && 'this user and password') ?? (credentials.token && 'this token');
  const describeRejection = (): string => {
    const expectedCredentials = usesNkeys
      ? 'an authorised user key or a valid .creds file'
      : 'a user and password, or a token';
    return credentialsDescription === undefined
      ? `requires authentication with ${expectedCredentials}`
      : `does not accept ${credentialsDescription}; it requires ${expectedCredentials}`;
  };
  return { authenticator, describeRejection };
};

const asText = (text: string | Uint8Array): string => (typeof text === 'string' ? text : fromUtf8(text));

interface Credentials {
  readonly jwt?: string;
  readonly seed: string | Uint8Array | undefined;
}

/**
 * Extracts the JWT and the user's seed from a `.creds` file.
 * @throws BusOptionError
 */
const parseCredsFile = (creds: string | Uint8Array): Credentials => {
  const text = asText(creds);
  const [jwt] = /\beyJ[\w-]+\.[\w-]+\.[\w-]+/.exec(text) ?? [];
  const [seed] = /\bSU[A-Z2-7]{56}\b/.exec(text) ?? [];
  if (jwt === undefined || seed === undefined)
    throw new BusOptionError('creds', 'the contents of a .creds file, including a JWT and a user seed (SU…)');
  return { jwt, seed };
};
