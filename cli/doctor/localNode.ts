/**
 * Runs `doctor` on a node's own machine. It checks the machine, the node's files, and the cluster as the node sees it.
 */

import { existsSync } from 'node:fs';
import { messageOf } from '../../cluster/errors.ts';
import { type NodeConfigJson, nodeConfigSchema } from '../../cluster/files/configSchema.ts';
import { nodePaths } from '../../cluster/files/nodeFiles.ts';
import { readValidatedJson } from '../../cluster/files/read.ts';
import { readServerFile, serverFilePath } from '../../cluster/files/servers/serverFile.ts';
import { type WebsocketListener, websocketListenersOf } from '../../cluster/files/servers/websocketListeners.ts';
import { isAwaitingMembership, readJoinRequest } from '../../cluster/membership/joining.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { Context } from '../context.ts';
import { fetchNodeReport, nodeCommandFormatter, pollUntilSettled } from '../healthReport.ts';
import { type CheckResult, fail, ok, warn } from './checkResult.ts';
import { nodeDirectoryChecks } from './directory.ts';
import { loginsCheck } from './logins.ts';
import { machineChecks } from './machine.ts';
import { componentChecks, copiesCheck } from './nodes.ts';
import { isNetworkUrl } from './serverVersion.ts';
import { nodeStorageChecks } from './storage.ts';

export const localNodeChecks = async (context: Context, dir: string): Promise<readonly CheckResult[]> => {
  let config: NodeConfigJson;
  try {
    config = readValidatedJson(nodePaths(dir).config, nodeConfigSchema);
  } catch (error) {
    return [...(await machineChecks(context, { serverCount: 0 })), fail('isochron.json', messageOf(error))];
  }
  const serverCount = existsSync(serverFilePath(dir)) ? (config.nats.servers?.length ?? 1) : 0;
  const commonChecks = [
    ...(await machineChecks(context, {
      serverCount,
      isNetworked: isNetworkUrl(config.nats.url),
      websockets: listOwnWebsockets(dir),
    })),
    ok('isochron.json', `${config.name} of cluster ${config.cluster}, preset ${config.preset}`),
  ];
  if (isAwaitingMembership(dir)) {
    const addCommand = `isochron membership add ${readJoinRequest(dir)}`;
    return [
      ...commonChecks,
      warn('membership', `${config.name} is not a member yet; an administrator can add it with: ${addCommand}`),
    ];
  }
  return [
    ...commonChecks,
    ...(await nodeDirectoryChecks(dir, config.name, context.clock)),
    ...(await runningNodeChecks(context, dir, config)),
  ];
};

const listOwnWebsockets = (dir: string): readonly WebsocketListener[] => {
  try {
    const server = readServerFile(dir);
    return server === undefined ? [] : websocketListenersOf(server);
  } catch {
    // The directory checks report a damaged file.
    return [];
  }
};

const runningNodeChecks = async (context: Context, dir: string, config: NodeConfigJson) => {
  try {
    const report = await pollUntilSettled(context, () => fetchNodeReport(dir, config));
    const ownServer = readServerFile(dir);
    return [
      ...componentChecks(report, nodeCommandFormatter(dir)),
      copiesCheck(report),
      ...(await nodeStorageChecks(dir, config)),
      ...(ownServer === undefined ? [] : [await loginsCheck([ownServer], context.clock)]),
    ];
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    return [fail('cluster', error.message)];
  }
};
