/** Confirms or undoes a mass deletion. */

import { UsageError } from '../../cluster/errors.ts';
import { describeDelivery } from '../../replication/messages/summary.ts';
import { callReplica } from '../../replication/process/controlApi.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { checkMode } from '../modes.ts';
import { formatCount } from '../render/text.ts';
import { locateFile, showPreview, showResult } from './versions.ts';

export const allowDeletions = async (context: Context, folder: string, id: string | undefined): Promise<undefined> => {
  const reply = await callReplica(folder, { ask: 'allowDeletions', id }, context);
  context.output.result(reply, () => `sending ${formatCount(reply.deletions, 'deletion')} to the other replicas`);
  const status = await callReplica(folder, { ask: 'status' }, context);
  if (!status.isRunning) context.output.message(describeDelivery(status));
};

export const undoDeletion = async (context: Context, args: Arguments<'replicate'>, id: string): Promise<ExitCode> => {
  checkMode('replicate', args, { text: 'with --deletion', refuses: ['at', 'to', 'removeLater'] });
  if (args.paths.length > 1) throw new UsageError('--deletion takes one file or folder');
  const [pathArgument = '.'] = args.paths;
  const { folder, path } = locateFile(context.cwd, pathArgument);
  if (args.dryRun) {
    const preview = await callReplica(folder, { ask: 'previewUndo', id, path }, context);
    showPreview(context, pathArgument, preview, false);
    return preview.notFound.length + preview.unchecked.length === 0 ? exitCodes.ok : exitCodes.failure;
  }
  const result = await callReplica(folder, { ask: 'undoDeletion', id, path }, context);
  showResult(context, result);
  if (result.restored.length > 0)
    context.output.message(describeDelivery(await callReplica(folder, { ask: 'status' }, context)));
  return result.failed.length === 0 ? exitCodes.ok : exitCodes.failure;
};
