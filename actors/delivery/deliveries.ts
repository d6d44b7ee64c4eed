/**
 * The `deliveries` actor (effects of `machines/deliveries.ts`), which hands the shares of split secrets to their
 * holders (docs/delivery.md). Every validator runs it, but only one at a time, the primary, serves the `delivery.*`
 * requests. The implementation is loaded lazily, on the first request.
 */
import type { BusRequest } from '../../bus/bus.ts';
import { deliveriesMachine } from '../../machines/deliveries.ts';
import { DeliveryError } from '../../protocol/delivery/limits.ts';
import { deliveryMethods } from '../../protocol/delivery/verbs.ts';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import { audit } from '../../runtime/observability/audit.ts';
import { memo } from '../../runtime/world/memory.ts';
import type { AnswersOf, RequestHandler } from '../answers.ts';
import { isDeliveringSharesFact } from '../facts.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';
import { liveDeliveries } from './liveDeliveries.ts';
import { ReadWriteLock } from './readWriteLock.ts';
import type { BackupEraser } from './storage/backupErasure.ts';
import type { DeliveryPrimary } from './storage/primary.ts';

const maintenanceIntervalMs = 60_000;
/** Store key of the flag that is set once this node has served a delivery. */
const deliveryUsedStoreKey = 'delivery.used';
/**
 * Whether an operator has drained this node. The flag is kept in the node's memory, so it survives a crash of this
 * actor but not a restart of the node, which ends the drain.
 */
const isDrained = memo('delivery.drained', () => false);

type Machine = typeof deliveriesMachine;
type Service = typeof import('./service.ts');
type DeliveryMethod = keyof Service['handlers'];

interface LoadedService {
  readonly service: Service;
  readonly primary: DeliveryPrimary;
  readonly lock: ReadWriteLock;
  readonly backupEraser: BackupEraser;
}

/** The loaded service, cached until the actor restarts and gets a new World. */
const loadedServices = new WeakMap<NodeActorWorld, LoadedService>();

/** Even a module that is already loaded takes real time to import, which would make simulations unrepeatable. */
let importedService: Service | undefined;

const loadService = async (world: NodeActorWorld): Promise<LoadedService> => {
  importedService ??= await import('./service.ts');
  const service = importedService;
  const markDeliveryUsed = (): void => {
    if (world.store.get(deliveryUsedStoreKey) !== true) world.store.put(deliveryUsedStoreKey, true);
    world.self.send({ type: 'delivery.used' });
  };
  const lock = new ReadWriteLock();
  const loadedService = loadedServices.get(world) ?? {
    service,
    lock,
    backupEraser: new service.BackupEraser(world, lock),
    primary: service.openPrimary(world, markDeliveryUsed, (work) => lock.withWriteLock(work)),
  };
  loadedServices.set(world, loadedService);
  return loadedService;
};

const logFailure = ({ log }: NodeActorWorld, error: unknown): void =>
  log.error('delivery_upkeep_failed', { error: errorText(error) });

const maintain = async (world: NodeActorWorld): Promise<void> => {
  const { backupEraser, primary, service, lock } = await loadService(world);
  try {
    await lock.withReadLock(async () => {
      await primary.syncWithLog();
      const server = await primary.requireContext().catch(ignoreNotPrimary);
      if (server !== undefined) return service.runMaintenance(server);
      service.clearGauges(world);
      liveDeliveries.of(world)?.clear();
    });
  } finally {
    backupEraser.schedule();
  }
};

export const deliveries = defineNodeActor({
  name: 'deliveries',
  machine: deliveriesMachine,
  input: (world) => ({ maintenanceIntervalMs, wasDrained: isDrained.of(world) }),
  effects: (world) => ({
    checkForStoredShares: () => {
      if (world.store.get(deliveryUsedStoreKey) === true) world.self.send({ type: 'delivery.used' });
    },
    maintenance: () => maintain(world),
    handOver: async () => {
      isDrained.set(world, true);
      // Log a failure to load the service instead of throwing, because a restarted actor would drain again and crash
      // again. A service that failed to load holds no lease, so there is nothing to hand over.
      const loadedService = await loadService(world).catch((error: unknown) => void logFailure(world, error));
      // The operator may have resumed this node while the service was loading.
      if (isDrained.of(world)) await loadedService?.primary.handOver();
    },
    resumeServing: () => {
      isDrained.set(world, false);
      loadedServices.get(world)?.primary.resume();
    },
    rotateKey: async () => {
      const { primary, lock } = await loadService(world);
      await lock.withReadLock(async () => {
        const server = await primary.requireContext();
        await server.keys.rotateSigningKey(server.now());
        await server.keys.rotateDiskKey();
      });
    },
    reportFailure: ({ error }) => logFailure(world, error),
  }),
  // These are the RPC handlers. The primary sends `delivery.follow` to make this validator catch up with the log.
  answers: (world): AnswersOf<Machine> => ({
    'delivery.register': instrumentedHandler(world, 'delivery.register'),
    'delivery.keys': instrumentedHandler(world, 'delivery.keys'),
    'delivery.deposit': instrumentedHandler(world, 'delivery.deposit'),
    'delivery.request': instrumentedHandler(world, 'delivery.request'),
    'delivery.batch': instrumentedHandler(world, 'delivery.batch'),
    'delivery.confirm': instrumentedHandler(world, 'delivery.confirm'),
    'delivery.status': instrumentedHandler(world, 'delivery.status'),
    'delivery.contribute': instrumentedHandler(world, 'delivery.contribute'),
    'delivery.reshare': instrumentedHandler(world, 'delivery.reshare'),
    'delivery.secret': instrumentedHandler(world, 'delivery.secret'),
    'delivery.verify': instrumentedHandler(world, 'delivery.verify'),
    'delivery.remove': instrumentedHandler(world, 'delivery.remove'),
    'delivery.holders': instrumentedHandler(world, 'delivery.holders'),
    'delivery.list': instrumentedHandler(world, 'delivery.list'),
    'delivery.log': instrumentedHandler(world, 'delivery.log'),
    'delivery.name': instrumentedHandler(world, 'delivery.name'),
    'delivery.retry': instrumentedHandler(world, 'delivery.retry'),
    'delivery.repair': instrumentedHandler(world, 'delivery.repair'),
    'delivery.restore': instrumentedHandler(world, 'delivery.restore'),
    'delivery.profile': instrumentedHandler(world, 'delivery.profile'),
    'delivery.upgrade': async (_, request) => {
      audit(world.log, request, { about: '' });
      const { primary, service, lock } = await loadService(world);
      return lock.withWriteLock(async () =>
        service.upgrade(await primary.requireContext(), () => primary.purgeHistory()),
      );
    },
    'delivery.ready': async ({ value }) => {
      if (value === 'draining') throw drainingError();
      const { primary } = await loadService(world);
      await primary.assertCaughtUp();
      (await primary.requireContext()).keys.assertNoDataLoss();
      return {};
    },
    'delivery.follow': async (_, { payload }) => {
      const { backupEraser, primary } = await loadService(world);
      const position = await primary.handleFollowRequest(payload);
      backupEraser.schedule();
      return { ...(position === undefined ? {} : { position }), commands: true };
    },
  }),
  states: (state) => [state(isDeliveringSharesFact, ({ value }) => value !== 'draining')],
  operable: ['operator.drain', 'operator.resume', 'operator.rotate'],
});

/** Ignores the error that says this validator cannot serve deliveries now. The primary runs the maintenance. */
const ignoreNotPrimary = (error: unknown): undefined => {
  if (!(error instanceof DeliveryError) || error.code !== 'DELIVERY_AWAY') throw error;
};

// ── Request handlers ──

/**
 * Runs a handler from `service.ts` if this validator is the primary. A restore runs alone, and other requests run
 * concurrently. It also audits the request, counts rejections by error code and measures the duration.
 */
const instrumentedHandler =
  <V extends DeliveryMethod>(world: NodeActorWorld, verb: V): RequestHandler<Machine, V> =>
  async (snapshot, request) => {
    const { clock, log, metrics } = world;
    const payload = request.payload as { readonly client_id?: string };
    if ('audited' in deliveryMethods[verb])
      audit(log, request as BusRequest<{ by?: string }>, { about: describeAuditSubject(request) });
    const startMs = clock.elapsed();
    try {
      if (snapshot.value === 'draining' && !methodsAllowedWhileDraining.has(verb)) throw drainingError();
      const { primary, service, lock } = loadedServices.get(world) ?? (await loadService(world));
      if (verb === 'delivery.restore')
        return await lock.withWriteLock(async () => {
          const reply = await service.handlers[verb](await primary.requireContext(), request.payload);
          if ('restored' in reply) primary.resetContext();
          return reply;
        });
      return await lock.withReadLock(async () => {
        const server = await primary.requireContext();
        server.keys.assertNoDataLoss();
        const reply = await service.handlers[verb](server, request.payload);
        // Removing a holder fails its deliveries in the database without notifying their actors, so refresh those
        // actors.
        if (verb === 'delivery.remove') service.refreshLiveDeliveries(server);
        return reply;
      });
    } catch (error) {
      if (isRedirect(error)) throw error;
      const code = error instanceof IsochronError ? error.code : 'INTERNAL';
      metrics.count('delivery_refused_total', { code });
      log.info('delivery_refused', { verb, from: request.from, code, clientId: payload.client_id });
      throw error;
    } finally {
      loadedServices.get(world)?.backupEraser.schedule();
      metrics.histogram('delivery_work_seconds', { work: verb }).observe((clock.elapsed() - startMs) / 1_000);
    }
  };

/**
 * Recognises errors that merely redirect the client to another validator, an existing delivery or its registered name.
 * They are not counted as rejections. The detail `keeper` names the primary.
 */
const isRedirect = (error: unknown): boolean =>
  error instanceof IsochronError &&
  ['keeper', 'delivery_id', 'client_id'].some((detail) => error.details[detail] !== undefined);

const drainingError = (): DeliveryError =>
  new DeliveryError('DELIVERY_AWAY', 'this node is draining before it is replaced, and no longer delivers shares');

/** The RPC methods that are served while this node is draining. Holders can still confirm, and reads still work. */
const methodsAllowedWhileDraining: ReadonlySet<string> = new Set([
  'delivery.confirm',
  'delivery.status',
  'delivery.list',
  'delivery.log',
  'delivery.profile',
]);

/** Describes the subject of an operator's request for the audit log. */
const describeAuditSubject = ({ payload }: BusRequest): string => {
  const { backup, backup_id, client_id, delivery_id, to } = payload as Readonly<
    Record<string, string | string[] | undefined>
  >;
  return [backup, backup_id, client_id, delivery_id, to]
    .flat()
    .filter((name) => name !== undefined)
    .join(' ');
};
