/** `isochron accept-loss` lets durable actors continue after their streams were deleted or rolled back. */

import { findCluster } from '../../../cluster/findCluster.ts';
import { findNodeDir } from '../../../cluster/status/localNode.ts';
import { rejectApplication, targetOf } from '../../../cluster/target.ts';
import { clusterOf } from '../../../runtime/durable/admin/stores.ts';
import {
  type DataLoss,
  type DataLossOptions,
  findDataLosses,
  sharedStreamsOwner,
} from '../../../storage/distributed/losses.ts';
import { loadAllWatermarks } from '../../../storage/distributed/watermarks.ts';
import { JetStreamBroker } from '../../../storage/jetstream/broker.ts';
import { connectJetStream } from '../../../storage/jetstream/connection.ts';
import { retry } from '../../../storage/retry.ts';
import type { Arguments } from '../../arguments.ts';
import { confirmRisk } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { formatCount } from '../../render/text.ts';
import { resolveServerLocation, throwWithLoginAdvice, withJetStreamAdvice } from '../../storedActors.ts';

const leaderElectionTimeoutMs = 10_000;

const formatDataLoss = ({ actor, error }: DataLoss): string =>
  `  ${actor === sharedStreamsOwner ? 'any actor' : actor}: ${error.summary}`;

const locationOfTarget = async (context: Context): Promise<string> => {
  const target = await targetOf(context);
  if (target.kind === 'local')
    return rejectApplication(context, target, 'accept-loss', 'it has no NATS streams to lose');
  return target.kind === 'nats' ? target.url : (findNodeDir(context) ?? findCluster(context).dir);
};

/** Applications recreate their streams after an acceptance, and a new stream is unreadable until it has a leader. */
const findRemainingLosses = (options: DataLossOptions): Promise<readonly DataLoss[]> =>
  retry(() => findDataLosses(options), { clock: options.clock, withinMs: leaderElectionTimeoutMs });

/** Names the definitions that do have losses, and returns whether `actor` may be a misspelling of one of them. */
const warnAboutOtherLosses = async ({ output }: Context, options: DataLossOptions, actor: string): Promise<boolean> => {
  const dataLosses = await findDataLosses({ ...options, actors: undefined });
  const names = [...new Set(dataLosses.map((dataLoss) => dataLoss.actor))].filter(
    (name) => name !== sharedStreamsOwner,
  );
  if (names.length === 0) return false;
  output.warn(
    `data is missing for ${names.map((name) => `'${name}'`).join(', ')}. To accept that, use the name as shown`,
  );
  return !(await loadAllWatermarks(options.broker, options.cluster, options.clock)).has(actor);
};

/** Lists the losses on a connected server, accepts them after confirmation, and checks that none remains. */
export const acceptLosses = async (
  context: Context,
  server: Pick<DataLossOptions, 'broker' | 'cluster'>,
  actor?: string,
): Promise<ExitCode | undefined> => {
  const { clock, output } = context;
  const options = { ...server, clock, actors: actor === undefined ? undefined : [actor] };
  output.message('Waiting a few seconds for running applications to report their losses.');
  let dataLosses = await findDataLosses({ ...options, waitsForWriters: true });
  const hasFoundLosses = dataLosses.length > 0;
  if (hasFoundLosses) {
    output.message(['Acknowledged data is missing:', ...dataLosses.map(formatDataLoss)].join('\n'));
    const risk = 'the affected actors would continue without the missing data';
    if (!(await confirmRisk(context, risk, 'Continue without this data?'))) return exitCodes.failure;
    // A stream that was lost during the prompt needs its own confirmation, because it may still be restorable.
    dataLosses = await findDataLosses({
      ...options,
      actors: dataLosses.map((dataLoss) => dataLoss.actor),
      streams: dataLosses.map((dataLoss) => dataLoss.error.stream),
      accepts: true,
    });
  }
  const acceptedDataLosses = dataLosses.map((dataLoss) => ({ actor: dataLoss.actor, ...dataLoss.error.details }));
  const streamCount = new Set(dataLosses.map(({ error }) => error.stream)).size;
  output.result({ accepted: acceptedDataLosses }, () =>
    dataLosses.length === 0
      ? `No lost data was found${actor === undefined ? '' : ` for '${actor}'`}.`
      : `Accepted the loss in ${formatCount(streamCount, 'stream')}.`,
  );
  if (!hasFoundLosses && actor !== undefined && (await warnAboutOtherLosses(context, options, actor)))
    return exitCodes.failure;
  const remainingLosses = hasFoundLosses ? await findRemainingLosses(options) : [];
  if (remainingLosses.length > 0) {
    const summaries = remainingLosses.map((dataLoss) => formatDataLoss(dataLoss).trim()).join('; ');
    output.warn(`a further loss was reported meanwhile (${summaries}). To accept it, run this command again`);
    return exitCodes.failure;
  }
  // A stalled writer cannot be told from a dead one, and its unsaved watermarks leave no trace on the server.
  output.message(
    'A stalled or disconnected application may report a loss later. If one logs storage_lost, run this command again.',
  );
  return undefined;
};

const connectAndAccept = async (context: Context, args: Arguments<'accept-loss'>): Promise<ExitCode | undefined> => {
  const { clock } = context;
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
    return await acceptLosses(context, { broker, cluster: clusterOf(login) }, args.actor);
  } finally {
    await connection.close();
  }
};

export const run = (context: Context, args: Arguments<'accept-loss'>): Promise<ExitCode | undefined> =>
  withJetStreamAdvice('accept-loss has not finished', connectAndAccept(context, args));
