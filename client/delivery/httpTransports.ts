/** REST and gRPC transports for delivery clients outside the cluster (docs/delivery.proto). */
import { X509Certificate } from 'node:crypto';
import { Agent as HttpAgent, request as httpRequest } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import { type ConnectionOptions, checkServerIdentity, type PeerCertificate } from 'node:tls';
import { urlToHttpOptions } from 'node:url';
import { Client, credentials, type Metadata, type ServiceError, status } from '@grpc/grpc-js';
import { fromJSON, type ServiceDefinition } from '@grpc/proto-loader';
import { BusOptionError, RemoteError } from '../../bus/errors.ts';
import { isIpAddress } from '../../bus/nats/servers.ts';
import { toBase64 } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';
import {
  deliveryMessageBytesMax,
  type GrpcMethod,
  grpcDescriptor,
  grpcErrorCodeKey,
  grpcErrorDetailsKey,
  grpcOptions,
  grpcService,
  restPaths,
} from '../../protocol/delivery/proto.ts';
import { type ErrorDetails, errorText } from '../../protocol/errors.ts';
import { serverTrustOptions } from '../../protocol/libraryOptions.ts';
import { refuseUnknownOptions } from '../../protocol/optionNames.ts';
import { checkForOctalAddress } from '../../protocol/text.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import {
  type CallLimits,
  createFailoverTransport,
  type DeliveryTransport,
  ServerUnreachableError,
  TlsError,
} from './transport.ts';

/** @throws BusOptionError for an ambiguous address */
const validateUrls = (urls: string | readonly string[]): readonly string[] => {
  const urlList = [urls].flat();
  const problem = checkForOctalAddress(urlList.join(','));
  if (problem !== undefined) throw new BusOptionError('url', problem);
  return urlList;
};

const createRestTransport = (url: string, trust: ServerTrust): Required<DeliveryTransport> => {
  const server = urlToHttpOptions(new URL(url));
  const isSecure = server.protocol === 'https:';
  // Disable TLS session resumption, which would skip the pin check.
  const agent = isSecure
    ? new HttpsAgent({ keepAlive: true, maxCachedSessions: 0, ...tlsOptions(trust) })
    : new HttpAgent({ keepAlive: true });
  const send = isSecure ? httpsRequest : httpRequest;
  const call = async <T>(method: string, path: string, body: string, { timeoutMs, signal }: CallLimits): Promise<T> =>
    await new Promise((resolve, reject) => {
      const fail = (cause: unknown): void => reject(toConnectionError(url, cause));
      const headers = { 'Content-Type': 'application/json', 'Content-Length': Buffer.byteLength(body) };
      const request = send(
        { ...server, path, agent, method, headers, timeout: timeoutMs, ...(signal === undefined ? {} : { signal }) },
        (response) => {
          const chunks: Buffer[] = [];
          response.on('data', (chunk: Buffer) => chunks.push(chunk));
          response.on('error', fail);
          response.on('end', () => {
            try {
              resolve(parseReply<T>(response.statusCode ?? 0, Buffer.concat(chunks).toString()));
            } catch (error) {
              reject(error);
            }
          });
        },
      );
      request.on('error', fail);
      request.on('timeout', () => request.destroy(new Error(`no reply within ${timeoutMs} ms`)));
      request.end(body);
    });
  return {
    request: (message, limits) => call('POST', restPaths.request, JSON.stringify(message), limits),
    requestBatch: (message, limits) => call('POST', restPaths.batch, JSON.stringify(message), limits),
    confirm: (message, limits) => call('POST', restPaths.confirm, JSON.stringify(message), limits),
    status: ({ delivery_id, timestamp, ...fields }, limits) => {
      const query = new URLSearchParams({ ...fields, timestamp: String(timestamp) });
      return call('GET', `${restPaths.status}${delivery_id}?${query}`, '', limits);
    },
    contribute: (message, limits) => call('POST', restPaths.contribute, JSON.stringify(message), limits),
    close: async () => agent.destroy(),
  };
};

/** Creates a REST transport. `urls` are servers of one cluster, such as `https://v1.example.com:7410`. */
export const overRest = (urls: string | readonly string[], trust: ServerTrust = {}): DeliveryTransport => {
  refuseUnknownOptions('overRest', trust, serverTrustOptions);
  return createFailoverTransport(validateUrls(urls).map((url) => createRestTransport(url, trust)));
};

/**
 * Converts a connection failure to a typed error. It inspects the message, because gRPC has no distinct code for TLS
 * failures.
 */
const toConnectionError = (url: string, cause: unknown): Error =>
  /certificate|SSL routines/.test(errorText(cause)) ? new TlsError(url, cause) : new ServerUnreachableError(url, cause);

/** @throws RemoteError */
const parseReply = <T>(status: number, text: string): T => {
  let body: { readonly error?: { code: string; message: string; details: ErrorDetails } };
  try {
    body = JSON.parse(text) as typeof body;
  } catch {
    throw new RemoteError('REPLY_INVALID', 502, `expected JSON, got a reply with status ${status}`);
  }
  if (status === 200) return body as T;
  const { code = 'REMOTE_ERROR', message = `status ${status}`, details = {} } = body.error ?? {};
  throw new RemoteError(code, status, message, details);
};

// ── gRPC ────────────────────────────────────────────────────────────────────

/** Converts a URL to a gRPC target name. */
export const grpcTarget = (url: string): string => {
  const { hostname, port, protocol } = new URL(url);
  return `dns:${hostname}:${port || (protocol === 'https:' ? 443 : 80)}`;
};

const createGrpcTransport = (url: string, trust: ServerTrust): Required<DeliveryTransport> => {
  const isSecure = new URL(url).protocol === 'https:';
  const host = new URL(url).hostname.replace(/^\[|\]$/g, '');
  const options = isIpAddress(host) ? { ...channelOptions, ...ipAddressOptions } : channelOptions;
  const createClient = (): Client =>
    new Client(grpcTarget(url), isSecure ? tlsCredentials(trust, host) : credentials.createInsecure(), options);
  let client = createClient();
  const service = fromJSON(grpcDescriptor(), grpcOptions)[grpcService] as ServiceDefinition;
  const call =
    <Message extends object, Reply>(name: GrpcMethod) =>
    async (message: Message, { timeoutMs, signal }: CallLimits): Promise<Reply> =>
      await new Promise((resolve, reject) => {
        const method = service[name];
        if (method === undefined) throw new TypeError(`unknown method ${name}`);
        const { path, requestSerialize, responseDeserialize } = method;
        const options = { deadline: clock.now() + timeoutMs };
        const callClient = client;
        const onResponse = (error: ServiceError | null, reply?: object): void => {
          signal?.removeEventListener('abort', cancel);
          if (error === null) resolve(reply as Reply);
          else reject(fromGrpcError(url, error, () => requestSerialize(message).length > deliveryMessageBytesMax));
          // Reconnect after a timeout, because the connection may be dead and the OS takes minutes to notice.
          if (error?.code !== status.DEADLINE_EXCEEDED || client !== callClient) return;
          callClient.close();
          client = createClient();
        };
        const pendingCall = callClient.makeUnaryRequest(
          path,
          requestSerialize,
          responseDeserialize,
          message,
          options,
          onResponse,
        );
        const cancel = (): void => pendingCall.cancel();
        signal?.addEventListener('abort', cancel, { once: true });
      });
  return {
    request: call('RequestShareDelivery'),
    requestBatch: call('RequestShareBatch'),
    confirm: call('ConfirmShareDelivery'),
    status: call('QueryShareStatus'),
    contribute: call('ContributeShareParts'),
    close: async () => client.close(),
  };
};

const clock = createClock();

/** Creates a gRPC transport. `urls` are servers of one cluster, such as `https://v1.example.com:7411`. */
export const overGrpc = (urls: string | readonly string[], trust: ServerTrust = {}): DeliveryTransport => {
  refuseUnknownOptions('overGrpc', trust, serverTrustOptions);
  return createFailoverTransport(validateUrls(urls).map((url) => createGrpcTransport(url, trust)));
};

const channelOptions = {
  // Ignore `http_proxy`, as the REST transport does. It is meant for web traffic.
  'grpc.enable_http_proxy': 0,
  // Give each client its own connections. Otherwise, a client that is recreated after a timeout would reuse the dead
  // connection.
  'grpc.use_local_subchannel_pool': 1,
};

/**
 * Newer Node.js versions reject an IP address as the TLS server name (SNI). For such servers, a placeholder name is
 * sent and the certificate is verified against the address.
 */
const ipAddressOptions = { 'grpc.ssl_target_name_override': 'address.invalid' };

const tlsCredentials = (trust: ServerTrust, host: string) => {
  const { checkServerIdentity: check = checkServerIdentity } = tlsOptions(trust);
  const rootCertificate = trust.ca === undefined ? null : Buffer.from(trust.ca);
  return credentials.createSsl(rootCertificate, null, null, {
    checkServerIdentity: (_, certificate) => check(host, certificate),
  });
};

const httpStatusByGrpcCode: Readonly<Record<number, number>> = {
  [status.INVALID_ARGUMENT]: 400,
  [status.UNAUTHENTICATED]: 401,
  [status.PERMISSION_DENIED]: 403,
  [status.NOT_FOUND]: 404,
  [status.FAILED_PRECONDITION]: 409,
  [status.RESOURCE_EXHAUSTED]: 429,
  [status.UNAVAILABLE]: 503,
  [status.DEADLINE_EXCEEDED]: 504,
};

const fromGrpcError = (url: string, error: ServiceError, isOversized: () => boolean): Error => {
  const code = metadataText(error.metadata, grpcErrorCodeKey);
  // This status means either that the library rejected an oversized message or that a proxy is overloaded.
  if (error.code === status.RESOURCE_EXHAUSTED && code === undefined)
    return isOversized()
      ? new RemoteError('BODY_TOO_LARGE', 413, error.details)
      : new RemoteError('RATE_LIMITED', 429, error.details);
  if (code === undefined) return toConnectionError(url, error);
  const details = JSON.parse(
    decodeURIComponent(metadataText(error.metadata, grpcErrorDetailsKey) ?? '{}'),
  ) as ErrorDetails;
  return new RemoteError(code, httpStatusByGrpcCode[error.code] ?? 500, error.details, details);
};

const metadataText = (metadata: Metadata | undefined, name: string): string | undefined =>
  metadata?.get(name)[0]?.toString();

// ── TLS 1.3, certificate authorities and key pinning ──

export interface ServerTrust {
  /** The PEM certificate of the CA, if the system does not already trust it. */
  readonly ca?: string | Uint8Array;
  /**
   * Base64 SHA-256 hashes of public keys (SPKI), one of which the server must present. Include a backup key, or
   * replacing the server's key will lock out all clients.
   */
  readonly pins?: readonly string[];
}

/** Computes the pin of a PEM or DER certificate. */
export const pinOf = (certificate: string | Uint8Array): string => {
  const { publicKey } = new X509Certificate(certificate);
  return toBase64(sha256(publicKey.export({ type: 'spki', format: 'der' })));
};

const createPinVerifier =
  (pins: readonly string[]) =>
  (host: string, certificate: PeerCertificate): Error | undefined => {
    const identityError = checkServerIdentity(host, certificate);
    if (identityError !== undefined) return identityError;
    if (pins.includes(pinOf(certificate.raw))) return undefined;
    return new Error(`the certificate for ${host} does not match any pinned key`);
  };

const tlsOptions = ({ ca, pins }: ServerTrust): ConnectionOptions => ({
  minVersion: 'TLSv1.3',
  ...(ca === undefined ? {} : { ca: Buffer.from(ca) }),
  ...(pins === undefined ? {} : { checkServerIdentity: createPinVerifier(pins) }),
});
