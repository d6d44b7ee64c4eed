/** Syncs the folder in a node's configuration. A failure is reported as a health check, and does not stop the node. */
import { accessSync, constants } from 'node:fs';
import { resolve } from 'node:path';
import { clockFact } from '../../../actors/facts.ts';
import { checkResultBuilders } from '../../../cluster/checks/monitor.ts';
import { isAccessDenied, messageOf, UsageError } from '../../../cluster/errors.ts';
import type { HealthCheck } from '../../../protocol/health.ts';
import { openNodeFolder } from '../../../replication/index.ts';
import type { System } from '../../../runtime/system/system.ts';
import { deferred } from '../../../timing/promises.ts';
import { delay } from '../../../timing/waiting.ts';
import type { Context } from '../../context.ts';

type RunningNode = Omit<Parameters<typeof openNodeFolder>[0], 'folder' | 'signal'>;

const { problem } = checkResultBuilders('folder');
const fix = { advice: 'correct that on its machine, and restart the node' };

export class FolderSync {
  #findProblem: (() => string | undefined) | undefined;

  checks(): readonly HealthCheck[] {
    const reason = this.#findProblem?.();
    return reason === undefined ? [] : [problem('warning', `its folder is not synced: ${reason}`, fix)];
  }

  async start(node: RunningNode, context: Context): Promise<void> {
    const { files, system, world } = node;
    const { folder, role } = files.config;
    if (folder === undefined) return;
    try {
      if (role !== 'validator') throw new UsageError('only validators have credentials for JetStream');
      await waitUntilSynchronized(system, context);
      const { findProblem, stop } = await openNodeFolder({ ...node, folder, signal: context.signal });
      this.#findProblem = findProblem;
      context.onExit(() => {
        // Stop the actors first, because the supervision tree is still running after a crash.
        system.stop();
        return stop();
      });
    } catch (error) {
      if (context.signal.aborted) return;
      const reason = findAccessProblem(resolve(files.dir, folder.path)) ?? messageOf(error);
      this.#findProblem = () => reason;
      world.log.error('folder_not_synced', { path: folder.path, reason });
    }
  }
}

/** Folder sync itself reports a folder that a sandbox has made read-only or inaccessible as missing. */
const findAccessProblem = (path: string): string | undefined => {
  try {
    accessSync(path, constants.W_OK);
    return undefined;
  } catch (error) {
    if (!isAccessDenied(error)) return undefined;
    return `${messageOf(error)}. Under systemd, also check the unit's ProtectHome and ReadWritePaths`;
  }
};

/** How long folder sync waits after this node has synchronised, so that the other nodes can synchronise too. */
const folderSyncDelayMs = 250;

/**
 * Waits until the node is synchronised. Loading the folder sync code blocks the event loop, so it must not happen
 * during the first election.
 */
const waitUntilSynchronized = async (system: System, { clock, signal }: Context): Promise<void> => {
  const synchronized = deferred<void>();
  const stopListening = system.facts.hear(clockFact, (clockState) => clockState.synchronized && synchronized.resolve());
  await synchronized.promise;
  stopListening();
  await delay(clock, folderSyncDelayMs, signal);
};
