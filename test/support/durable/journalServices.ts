/** Starts processes of `journalService.mjs`, and of other services whose methods are called over IPC. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { expect, onTestFinished } from 'vitest';
import { root as current } from '../repository.ts';

const service = new URL('./journalService.mjs', import.meta.url);

/**
 * @param root the folder of the version of Isochron to run
 * @param runsDirectory adds the children of `shipments.mjs`, which record their runs there
 */
export const startService = (root: string, name: string, url: string, runsDirectory?: string) =>
  forkService(service, root, name, { SERVICE_SERVERS: url, SERVICE_RUNS: runsDirectory });

/** @param variables the service's own environment variables */
export const forkService = async (script: URL, root: string, name: string, variables: NodeJS.ProcessEnv) => {
  const settings = {
    SERVICE_ROOT: root,
    SERVICE_IS_RELEASED: String(root !== current),
    SERVICE_NAME: name,
    ...variables,
  };
  const child = fork(script, { env: { ...process.env, ...settings }, execArgv: [], stdio: 'ignore' });
  onTestFinished(() => void child.kill('SIGKILL'));
  const exited = once(child, 'exit');
  expect(await Promise.race([once(child, 'message'), exited])).toContain('ready');
  const resolvers: ((result: unknown) => void)[] = [];
  child.on('message', ({ call, result }: { call: number; result: unknown }) => resolvers[call]?.(result));
  const send = (method: string, args: unknown[]) =>
    new Promise((resolve) =>
      child.send({ call: resolvers.push(resolve) - 1, method, args }, (error) => error && resolve(error)),
    );
  return {
    name,
    child,
    exited,
    call: (method: string, ...args: unknown[]) => Promise.race([send(method, args), exited]),
  };
};
