/** Opens a change log on a real server, with a configured replica count as on a validator. */
import type { NatsConnection } from 'nats';
import { createClock } from '../../../runtime/clock/clock.ts';
import { openBroker } from '../../../storage/jetstream/broker.ts';
import { BrokerChangeLog } from '../../../storage/replicatedTables/changeLog.ts';

export const openChangeLog = async (connection: NatsConnection, replicas = 1): Promise<BrokerChangeLog> => {
  const clock = createClock();
  const broker = await openBroker({ replicas, isReplicasConfigured: true, open: async () => connection }, clock);
  return BrokerChangeLog.open({ broker, clock, name: 'changes' });
};
