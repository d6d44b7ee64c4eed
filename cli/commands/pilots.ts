/**
 * `isochron pilots -o <file>` writes pilots (known training signals for channel measurement) as I/Q samples in SigMF
 * format. The cluster's pilot plan assigns the time slots in which a radio transmits them.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { askVerb } from '../../bus/askVerb.ts';
import { connectOperator, type OperatorConnection } from '../../cluster/connect.ts';
import { UnknownIdError, UsageError } from '../../cluster/errors.ts';
import { clusterPaths, readClusterFiles, readMembership } from '../../cluster/files/clusterFiles.ts';
import { refuseOverwriteError } from '../../cluster/files/read.ts';
import { findReadyValidator } from '../../cluster/status/gather.ts';
import { pilotFile, pilotRecorder } from '../../hardware/iq/pilotFile.ts';
import type { Member } from '../../protocol/membership/types.ts';
import type { PilotPlan } from '../../protocol/messages.ts';
import { featureConfigFromJson } from '../../protocol/time/featureConfig.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import { formatCount } from '../render/text.ts';

export const run = async (context: Context, args: Arguments<'pilots'>): Promise<undefined> => {
  const basePath = resolve(context.cwd, args.out).replace(/\.sigmf(-meta|-data)?$/, '');
  const metaFile = `${basePath}.sigmf-meta`;
  const dataFile = `${basePath}.sigmf-data`;
  guardAgainstOverwrite(metaFile, dataFile);
  if (args.out === '-')
    context.output.warn("a SigMF recording has two files, so '-' is used as their name instead of standard output");
  const connection = await connectOperator(context);
  const plan = restrictToSlot(await fetchPilotPlan(connection), args.slot);
  const sender = findSender(connection, args.node, basename(basePath));
  const rateHz = args.rate;
  const datatype = args.type;
  const {
    data,
    meta,
    samples: sampleCount,
    starts: pilotStarts,
  } = pilotFile({ plan, rateHz, datatype, mac: sender?.mac });
  // The metadata file is written last, so a recording that has one is complete.
  writeFileSync(dataFile, data);
  writeFileSync(metaFile, meta);
  const { frameDurationMs } = plan;
  if (sender === undefined)
    context.output.warn(
      'these pilots do not identify their sender, so a radio that receives its own signal will mistake them for its peer; add --node',
    );
  context.output.result(
    {
      file: metaFile,
      node: sender?.name ?? null,
      datatype,
      rateHz,
      samples: sampleCount,
      starts: pilotStarts,
      frameDurationMs,
    },
    () =>
      [
        `${dataFile}: ${formatCount(pilotStarts.length, 'pilot')} in ${sampleCount} samples, ${datatype} at ${rateHz / 1e6} Msps`,
        `Transmit it ${sender === undefined ? '' : `from ${sender.name} `}in a loop, starting at an epoch boundary. It is one frame of ${frameDurationMs} ms.`,
      ].join('\n'),
  );
};

/** Fetches the plan from the running cluster, because the first leader chooses the training pattern at random. */
const fetchPilotPlan = async (connection: OperatorConnection): Promise<PilotPlan> => {
  const reply = await askVerb(connection.bus, await findReadyValidator(connection), 'config.get', {});
  return featureConfigFromJson(reply).pilotPlan;
};

/**
 * Returns the node whose pilots are written: that of `--node`, or else the one after which the file is named.
 * @throws UnknownIdError
 */
const findSender = ({ dir }: OperatorConnection, node: string | undefined, fileName: string): Member | undefined => {
  const { members } = readMembership(clusterPaths(dir).membership, readClusterFiles(dir).config).snapshot;
  const radioMembers = members.filter(({ role }) => role !== 'client');
  const sender = radioMembers.find(({ name }) => name === (node ?? fileName));
  if (sender !== undefined || node === undefined) return sender;
  const names = radioMembers.map(({ name }) => name);
  throw new UnknownIdError(node, names);
};

/** @throws UsageError when the plan has no pilot in this slot */
const restrictToSlot = (plan: PilotPlan, slot: number | undefined): PilotPlan => {
  if (slot === undefined) return plan;
  if (plan.pilotSlots.includes(slot)) return { ...plan, pilotSlots: [slot] };
  throw new UsageError(`--slot: expected a planned slot, ${plan.pilotSlots.join(' or ')}, got ${slot}`);
};

/**
 * Prevents `--out` from overwriting a recording by mistake.
 * @throws FileError
 */
const guardAgainstOverwrite = (metaFile: string, dataFile: string): void => {
  const existingFile = [metaFile, dataFile].find((file) => existsSync(file));
  if (existingFile === undefined || (existsSync(metaFile) && readFileSync(metaFile, 'utf8').includes(pilotRecorder)))
    return;
  throw refuseOverwriteError(existingFile);
};
