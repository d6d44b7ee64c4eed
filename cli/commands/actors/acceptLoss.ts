/** `isochron accept-loss` lets durable actors continue after their streams were deleted or rolled back. */

import { findCluster } from '../../../cluster/findCluster.ts';
import { findNodeDir } from '../../../cluster/status/localNode.ts';
import { rejectApplication, targetOf } from '../../../cluster/target.ts';
import { clusterOf } from '../../../runtime/durable/admin/stores.ts';
import { type DataLoss, findDataLosses, sharedStreamsOwner } from '../../../storage/distributed/losses.ts';
import { JetStreamBroker } from '../../../storage/jetstream/broker.ts';
import { connectJetStream } from '../../../storage/jetstream/connection.ts';
import type { Arguments } from '../../arguments.ts';
import { confirmRisk } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { formatCount } from '../../render/text.ts';
import { resolveServerLocation, throwWithLoginAdvice } from '../../storedActors.ts';

const formatDataLoss = ({ actor, error }: DataLoss): string =>
  `  ${actor === sharedStreamsOwner ? 'any actor' : actor}: ${error.summary}`;

const locationOfTarget = async (context: Context): Promise<string> => {
  const target = await targetOf(context);
  if (target.kind === 'local')
    return rejectApplication(context, target, 'accept-loss', 'it has no NATS streams to lose');
  return target.kind === 'nats' ? target.url : (findNodeDir(context) ?? findCluster(context).dir);
};

export const run = async (context: Context, args: Arguments<'accept-loss'>): Promise<ExitCode | undefined> => {
  const { clock, output } = context;
  const { actor } = args;
  const location = args.server ?? (await locationOfTarget(context));
  const { place: serverUrl, login } = await resolveServerLocation(
    context,
    location,
    'A database has no streams to lose',
  );
  const connection = await connectJetStream({ ...login, servers: serverUrl, node: 'accept-loss' }).catch(
    throwWithLoginAdvice,
  );
  try {
    const broker = new JetStreamBroker(connection, { replicas: login.replicas ?? 1, domain: login.domain }, clock);
    const options = {
      broker,
      clock,
      cluster: clusterOf(login),
      actors: actor === undefined ? undefined : [actor],
    };
    output.message('Waiting a few seconds for running applications to report their losses.');
    let dataLosses = await findDataLosses({ ...options, waitsForWriters: true });
    if (dataLosses.length > 0) {
      output.message(['Acknowledged data is missing:', ...dataLosses.map(formatDataLoss)].join('\n'));
      const risk = 'the affected actors would continue without the missing data';
      if (!(await confirmRisk(context, risk, 'Continue without this data?'))) return exitCodes.failure;
      dataLosses = await findDataLosses({
        ...options,
        actors: dataLosses.map((dataLoss) => dataLoss.actor),
        accepts: true,
      });
    }
    const acceptedDataLosses = dataLosses.map((dataLoss) => ({ actor: dataLoss.actor, ...dataLoss.error.details }));
    const streamCount = new Set(dataLosses.map(({ error }) => error.details.stream)).size;
    output.result({ accepted: acceptedDataLosses }, () =>
      dataLosses.length === 0
        ? `No lost data was found${actor === undefined ? '' : ` for '${actor}'`}.`
        : `Accepted the loss in ${formatCount(streamCount, 'stream')}. Running applications resume within a few seconds.`,
    );
    return undefined;
  } finally {
    await connection.close();
  }
};
