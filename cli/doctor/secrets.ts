/**
 * Checks shared secrets: whether the cluster accepts unsigned holder keys, and which secrets a validator has seen in
 * plain text.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { DeliveryRouter } from '../../client/delivery/transport.ts';
import { commandText } from '../../cluster/commandText.ts';
import type { OperatorConnection } from '../../cluster/connect.ts';
import { messageOf } from '../../cluster/errors.ts';
import { clusterPaths, readClusterFiles, readMembership } from '../../cluster/files/clusterFiles.ts';
import { listKeptSecrets } from '../../cluster/files/keptShares.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { requiresSealedSecrets } from '../../protocol/membership/signedParameters.ts';
import { type CheckResult, ok, warn } from './checkResult.ts';

const timeout = { timeoutMs: 5_000 };

export const secretsCheck = async (connection: OperatorConnection): Promise<readonly CheckResult[]> => [
  ...endToEndEncryptionCheck(connection.dir),
  ...keptSharesCheck(connection.dir),
  ...(await exposedSecretsCheck(connection)),
];

/**
 * Warns if the cluster accepts unsigned holder keys, which a validator could replace with its own. The setting is read
 * from the signed membership, as the validators do.
 */
const endToEndEncryptionCheck = (dir: string): readonly CheckResult[] => {
  if (dir === '') return [];
  const paths = clusterPaths(dir);
  const { snapshot } = readMembership(paths.membership, readClusterFiles(dir).config);
  if (requiresSealedSecrets(snapshot.settings)) return [];
  const renewCommand = commandText(['membership', 'renew', '--dir', dir]);
  const risk = 'the cluster accepts holder keys that no administrator has signed';
  return [
    warn(
      'sealing',
      `${risk}; remove "onlySealedSecrets": false from the parameters of ${paths.config}, then run: ${renewCommand}`,
    ),
  ];
};

const keptSharesCheck = (dir: string): readonly CheckResult[] => {
  if (dir === '' || listKeptSecrets(dir).length === 0) return [];
  const command = commandText(['upgrade', '--dir', dir]);
  return [warn('kept shares', `an earlier version kept whole secrets in keys/dealings/; delete them with: ${command}`)];
};

const exposedSecretsCheck = async ({ bus, dir, nodes }: OperatorConnection): Promise<readonly CheckResult[]> => {
  // The query is skipped if deliveries were never used, because it would make validators create their databases.
  const nodesDir = dir === '' ? '' : clusterPaths(dir).nodes;
  const hasDeliveries =
    existsSync(nodesDir) && readdirSync(nodesDir).some((name) => existsSync(join(nodesDir, name, 'delivery.sqlite')));
  if (!hasDeliveries) return [];
  const validators = nodes.filter(({ role }) => role === 'validator').map(({ name }) => name);
  try {
    const { seen: exposedBackupIds } = await new DeliveryRouter(bus, validators).ask(
      'delivery.profile',
      () => ({}),
      timeout,
    );
    if (exposedBackupIds.length === 0) return [ok('secrets', 'no validator has seen a secret')];
    const advice = 'run isochron delivery upgrade to delete the readable copies, then rotate the secrets';
    return [
      warn(
        'secrets',
        `validators have seen the secrets of ${exposedBackupIds.join(', ')}, which were shared with an earlier version; ${advice}`,
      ),
    ];
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    return [warn('secrets', messageOf(error))];
  }
};
