/** Logs the status of the connection to the NATS server. */
import type { Bus, BusStatus } from '../../../bus/bus.ts';
import type { Log } from '../../world/world.ts';

/** Logs the current status and every change. */
export const logBusStatus = (bus: Bus, log: Log): void => {
  const write = (status: BusStatus): void => {
    if (status.type === 'connected') log.info('bus_connected', { server: status.server });
    else if (status.type === 'reconnecting') log.warn('bus_away', { reason: status.reason });
    else if (status.type === 'slowConsumer') log.warn('bus_slow_consumer', { pending: status.pending });
    else if (status.type === 'denied') log.warn('bus_denied', { subject: status.subject, operation: status.operation });
    else log.info('bus_closed');
  };
  write(bus.status());
  bus.onStatus(write);
};
