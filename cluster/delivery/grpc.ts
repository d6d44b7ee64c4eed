/**
 * The gRPC API through which holders request their secret shares from a validator: `BackupDeliveryService`
 * (docs/delivery.proto) and the standard health service.
 */
import {
  Metadata,
  Server,
  ServerCredentials,
  type ServerUnaryCall,
  type ServerWritableStream,
  type ServiceDefinition,
  type sendUnaryData,
  status,
} from '@grpc/grpc-js';
import { fromJSON } from '@grpc/proto-loader';
import { errorReply } from '../../bus/errors.ts';
import {
  deliveryMessageBytesMax,
  type GrpcMethod,
  grpcDescriptor,
  grpcErrorCodeKey,
  grpcErrorDetailsKey,
  grpcHealthDescriptor,
  grpcHealthService,
  grpcMethods,
  grpcOptions,
  grpcService,
  grpcServingStatus,
} from '../../protocol/delivery/proto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { Connections } from '../../runtime/observability/http.ts';
import type { ForwardDelivery } from './forward.ts';
import type { DeliveryHealth } from './health.ts';

type RequestTracker = Pick<Connections, 'beginRequest'>;

const serverOptions = {
  'grpc.max_receive_message_length': deliveryMessageBytesMax,
  'grpc.max_concurrent_streams': 64,
  // Let gRPC close idle connections. It notifies the client first, whereas `Connections` would just drop the socket.
  'grpc.max_connection_idle_ms': 20_000,
  // Keepalives detect when the client of a long-running call has disappeared.
  'grpc.keepalive_time_ms': 30_000,
  'grpc.keepalive_timeout_ms': 10_000,
};

/** Creates a gRPC server that does not listen itself. Pass each connection to `accept`. */
export const createGrpcServer = (forward: ForwardDelivery, health: DeliveryHealth, connections: RequestTracker) => {
  const server = new Server(serverOptions);
  const service = fromJSON(grpcDescriptor(), grpcOptions)[grpcService] as unknown as ServiceDefinition;
  const methods = Object.keys(grpcMethods) as GrpcMethod[];
  server.addService(
    service,
    Object.fromEntries(methods.map((method) => [method, createUnaryHandler(forward, method, connections)])),
  );
  server.addService(
    fromJSON(grpcHealthDescriptor())[grpcHealthService] as ServiceDefinition,
    createHealthHandlers(health, connections),
  );
  // The credentials are insecure because TLS, if enabled, is terminated before the connection gets here.
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  return {
    accept: (socket: Parameters<typeof injector.injectConnection>[0]): void => injector.injectConnection(socket),
    close: (): void => server.forceShutdown(),
  };
};

/** The service names that health checks accept: the server as a whole, and its only service. */
const healthServices: ReadonlySet<string> = new Set(['', grpcService]);

const createHealthHandlers = ({ isServing, onChange }: DeliveryHealth, connections: RequestTracker) => {
  const toHealthReply = (isHealthy: boolean) => ({
    status: isHealthy ? grpcServingStatus.SERVING : grpcServingStatus.NOT_SERVING,
  });
  return {
    Check: ({ request }: HealthCall, reply: sendUnaryData<object>): void =>
      healthServices.has(request.service)
        ? void isServing().then((isHealthy) => reply(null, toHealthReply(isHealthy)))
        : reply({ code: status.NOT_FOUND, details: `unknown service ${request.service}` }),
    Watch: (call: HealthCall & ServerWritableStream<object, object>): void => {
      call.once('cancelled', connections.beginRequest(call.getPeer()));
      if (!healthServices.has(call.request.service)) {
        call.write({ status: serviceUnknownStatus });
        return;
      }
      call.once(
        'cancelled',
        onChange((isHealthy) => call.write(toHealthReply(isHealthy))),
      );
    },
  };
};
const serviceUnknownStatus = 3;
interface HealthCall {
  readonly request: { readonly service: string };
}

const createUnaryHandler =
  (forward: ForwardDelivery, method: GrpcMethod, connections: RequestTracker) =>
  (call: ServerUnaryCall<object, object>, reply: sendUnaryData<object>): void => {
    const endRequest = connections.beginRequest(call.getPeer());
    forward(grpcMethods[method].verb, call.request, call.getPeer())
      .then(
        (response) => reply(null, response),
        (error: unknown) => reply(toGrpcError(error)),
      )
      .finally(endRequest);
  };

/** Maps HTTP status codes to gRPC status codes. The specific error code is in `isochron-code`. */
const grpcStatusByHttpStatus: Readonly<Record<number, status>> = {
  400: status.INVALID_ARGUMENT,
  401: status.UNAUTHENTICATED,
  403: status.PERMISSION_DENIED,
  404: status.NOT_FOUND,
  409: status.FAILED_PRECONDITION,
  429: status.RESOURCE_EXHAUSTED,
  503: status.UNAVAILABLE,
  504: status.DEADLINE_EXCEEDED,
};

const toGrpcError = (error: unknown) => {
  const { code, message, details } = errorReply(error).body.error;
  const metadata = new Metadata();
  metadata.set(grpcErrorCodeKey, code);
  metadata.set(grpcErrorDetailsKey, encodeURIComponent(JSON.stringify(details)));
  const httpStatus = error instanceof IsochronError ? error.status : 500;
  return { code: grpcStatusByHttpStatus[httpStatus] ?? status.INTERNAL, details: message, metadata };
};
