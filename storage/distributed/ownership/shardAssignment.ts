/** Assigns shards to live processes by rendezvous hashing. All processes with the same inputs reach the same result. */
import { toHex, utf8 } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';

export interface AssignmentInputs {
  readonly shards: readonly number[];
  /** The version of the actors' code in each live process, by process id. */
  readonly versions: ReadonlyMap<string, number>;
  /** The version that the records of a shard require, if it is above 1. */
  readonly requiredVersions: ReadonlyMap<number, number>;
}

interface Candidate {
  readonly shard: number;
  readonly processId: string;
  readonly hash: string;
}

const highestHashFirst = (a: Candidate, b: Candidate): number => (a.hash < b.hash ? 1 : -1);

/** Returns the processes that can read a shard, or all of them if none can, with the highest hash first. */
const rankCandidates = (shard: number, { versions, requiredVersions }: AssignmentInputs): readonly Candidate[] => {
  const toCandidate = (processId: string) => ({ shard, processId, hash: toHex(sha256(utf8(`${processId}/${shard}`))) });
  const candidates = Array.from(versions.keys(), toCandidate).sort(highestHashFirst);
  const requiredVersion = requiredVersions.get(shard) ?? 1;
  const compatibleCandidates = candidates.filter(({ processId }) => Number(versions.get(processId)) >= requiredVersion);
  return compatibleCandidates.length > 0 ? compatibleCandidates : candidates;
};

/** Gives each shard to the process with the highest hash alone. The commit log of release 0.5 is assigned this way. */
export const assignByHash = (inputs: AssignmentInputs): ReadonlyMap<number, string | undefined> =>
  new Map(inputs.shards.map((shard) => [shard, rankCandidates(shard, inputs)[0]?.processId]));

/**
 * Assigns shards by rendezvous hashing with a cap on each process's load. Without the cap, about a third of the
 * processes would be idle if there are as many processes as shards.
 */
export const assignEvenly = (inputs: AssignmentInputs): ReadonlyMap<number, string> => {
  const { shards, versions } = inputs;
  const candidates = shards.flatMap((shard) => rankCandidates(shard, inputs)).sort(highestHashFirst);
  const owners = new Map<number, string>();
  const shardCountByProcess = new Map<string, number>();
  for (
    let shardsPerProcessMax = Math.floor(shards.length / versions.size);
    shardsPerProcessMax <= shards.length;
    shardsPerProcessMax++
  )
    for (const { shard, processId } of candidates) {
      const load = shardCountByProcess.get(processId) ?? 0;
      if (owners.has(shard) || load >= shardsPerProcessMax) continue;
      owners.set(shard, processId);
      shardCountByProcess.set(processId, load + 1);
    }
  return owners;
};
