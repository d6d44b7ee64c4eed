/** `isochron accept-loss` lets durable actors continue after their streams were deleted or rolled back. */
import { standaloneClusterName } from '../../../bus/findProcesses.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { type DataLoss, findDataLosses } from '../../../storage/distributed/losses.ts';
import { JetStreamBroker } from '../../../storage/jetstream/broker.ts';
import { connectJetStream } from '../../../storage/jetstream/connection.ts';
import type { Arguments } from '../../arguments.ts';
import { confirmRisk } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { formatCount } from '../../render/text.ts';
import { resolveStoreLocation, throwWithLoginAdvice } from '../../storedActors.ts';

const formatDataLoss = ({ actor, error }: DataLoss): string => `  ${actor}: ${error.summary}`;

export const run = async (context: Context, args: Arguments<'accept-loss'>): Promise<ExitCode | undefined> => {
  const { clock, output } = context;
  const { actor } = args;
  const { place: serverUrl, login } = resolveStoreLocation(context, args.server);
  if (login === undefined) throw new UsageError('<server> must be a NATS URL, such as nats://127.0.0.1:4222');
  const connection = await connectJetStream({ ...login, servers: serverUrl, node: 'accept-loss' }).catch(
    throwWithLoginAdvice,
  );
  try {
    const broker = new JetStreamBroker(connection, { replicas: 1, domain: login.domain }, clock);
    const options = {
      broker,
      clock,
      cluster: standaloneClusterName,
      actors: actor === undefined ? undefined : [actor],
    };
    let dataLosses = await findDataLosses(options);
    if (dataLosses.length > 0) {
      output.message(['Acknowledged data is missing:', ...dataLosses.map(formatDataLoss)].join('\n'));
      const risk = 'the affected actors would continue without the missing data';
      if (!(await confirmRisk(context, risk, 'Continue without this data?'))) return exitCodes.failure;
      dataLosses = await findDataLosses({ ...options, actors: dataLosses.map((dataLoss) => dataLoss.actor), accepts: true });
    }
    const acceptedDataLosses = dataLosses.map((dataLoss) => ({ actor: dataLoss.actor, ...dataLoss.error.details }));
    output.result({ accepted: acceptedDataLosses }, () =>
      dataLosses.length === 0
        ? `No lost data was found${actor === undefined ? '' : ` for '${actor}'`}.`
        : `Accepted the loss in ${formatCount(dataLosses.length, 'stream')}. Running applications resume within a few seconds.`,
    );
    return undefined;
  } finally {
    await connection.close();
  }
};
