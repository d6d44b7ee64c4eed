/** Discovers the applications that run actors on a NATS server without a cluster. */
import { pingProcesses } from '../bus/findProcesses.ts';
import { withoutCredentials } from '../bus/nats/servers.ts';
import { errorText } from '../protocol/errors.ts';
import { ClusterRecords } from './clusterRecords.ts';
import { commandText } from './commandText.ts';
import { ClusterUnavailableError } from './errors.ts';
import { type Caller, InMemoryClusterError, NoClusterError } from './findCluster.ts';
import { loginFailureText, resolveServerLogin } from './serverLogin.ts';

const retryMs = 300;

/**
 * Returns the names of the applications' processes. A name is repeated if several processes use it.
 * @throws NoClusterError if the user selected a server without applications, and otherwise ClusterUnavailableError
 */
export const listApplications = async (
  caller: Caller,
  { url, isSelected }: { readonly url: string; readonly isSelected: boolean },
): Promise<readonly string[]> => {
  const { createConnector } = await import('../bus/nats/credentials.ts');
  const login = resolveServerLogin(caller, url);
  let reason = `no application is running actors at ${withoutCredentials(url)}`;
  try {
    const connection = await createConnector({ ...login, node: 'operator', echo: false }, () => retryMs)();
    const names = await pingProcesses(connection).finally(() => connection.close());
    if (names.length > 0) return names;
  } catch (error) {
    // "No responders" only means that the server has no applications, which the default reason already says.
    if (!/no responders/i.test(errorText(error))) reason = loginFailureText(error);
  }
  if (isSelected) throw new NoClusterError(url, reason);
  const [inMemoryRecord] = new ClusterRecords(caller.env).inMemory();
  const localProblem =
    inMemoryRecord === undefined
      ? `no cluster is running here; start one with: ${commandText(['up'])}`
      : new InMemoryClusterError(inMemoryRecord).message;
  throw new ClusterUnavailableError(`${reason}. Also, ${localProblem}`);
};
