/**
 * A model of a cluster for testing the membership planner. It knows which disk holds which data, derives the validators'
 * health checks from that, and lets two administrators change the membership from directories that may be outdated.
 */
import assert from 'node:assert/strict';
import { readReports, type ValidatorCheck } from '../../../cluster/membership/reports.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import {
  generateClusterMaterial,
  generateNodeMaterial,
  issueAdminProof,
  toPublicMember,
} from '../../../protocol/material.ts';
import type { Edit, Intent } from '../../../protocol/membership/intent.ts';
import { mergeParameters } from '../../../protocol/membership/nextParameters.ts';
import type { Observation } from '../../../protocol/membership/observation.ts';
import { type ChangePlan, planChange } from '../../../protocol/membership/plan.ts';
import { generationOf } from '../../../protocol/membership/rebuild.ts';
import { validatorSetId } from '../../../protocol/membership/servers.ts';
import { signAdminProof } from '../../../protocol/membership/sign.ts';
import type { ParameterSource } from '../../../protocol/membership/signedParameters.ts';
import { plannedSnapshot, signPlan } from '../../../protocol/membership/signPlan.ts';
import { compareSnapshots, nextRank } from '../../../protocol/membership/successor.ts';
import type { Member, Snapshot } from '../../../protocol/membership/types.ts';
import { verifySnapshot } from '../../../protocol/membership/verify.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import { labParameters } from '../../../protocol/parameters.ts';
import { loadTokenKeyDealer, validatorsOf } from '../../../protocol/tokens/groupKey.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { assertFields, assertKeys, assertRefusal } from './plannerRules.ts';

/** A drained or starting validator responds, but does not say whether it stores secrets. */
const conditions = ['up', 'up', 'up', 'down', 'cutOff', 'drained', 'starting'] as const;
const stepCount = 30;
const genesisMs = Date.UTC(2026, 0, 1);
const dealTokenKey = await loadTokenKeyDealer(1);

interface Directory {
  readonly stored: Snapshot;
  readonly file: ParameterSource;
  /** The value of `matRegion` that somebody has written into the file, and has not signed yet. */
  readonly edit?: string | undefined;
  readonly restoredRank?: number | undefined;
}

const addressOf = (number: number): string => `/dns4/v${number}.example.com/tcp/4222`;
const includesKey = (members: readonly Member[], { peerId }: Member) => members.some((m) => m.peerId === peerId);

const createCluster = async (seed: number) => {
  const source = createSeededRandom(seed);
  const random = (length: number): Uint8Array => source.bytes(length);
  const pick = <T>(values: readonly T[]): T => values[Buffer.from(random(2)).readUInt16BE() % values.length] as T;
  const [sharesServer, isLocal, count] = [pick([true, false, false]), pick([true, false, false]), pick([1, 2, 3, 4])];
  const file = { preset: 'lab', parameters: { matRegion: 'first' } } as const;
  const material = await generateClusterMaterial({
    ...{ cluster: 'lab', validators: count, devices: 2, threshold: 1, genesisMs, random },
    deltaTMs: labParameters.epochDurationMs,
    addresses: sharesServer ? undefined : Array.from({ length: count }, (_, index) => [addressOf(index)]),
    settings: { ...file, hasBindingParameters: pick([true, true, false]) },
  });
  const first = verifySnapshot(material.membership, { systemKey: material.system.publicKey });
  const validators = validatorsOf(first.members);
  return {
    ...{ material, random, pick, sharesServer, isLocal, current: first, history: [first], step: 0 },
    configuredServers: validators.flatMap(({ name }, index) =>
      sharesServer ? [] : { name, url: `tls://v${index}.example.com:4222` },
    ),
    conditions: new Map<string, (typeof conditions)[number]>(),
    /** The validators that have the JetStream data, or with a shared server the secret shares. */
    holders: sharesServer ? [] : validators,
    directories: [0, 1].map((): Directory => ({ stored: first, file })),
    backups: [] as Directory[],
  };
};
type Cluster = Awaited<ReturnType<typeof createCluster>>;

const conditionOf = (cluster: Cluster, { peerId }: Member) => cluster.conditions.get(peerId) ?? 'up';
const isConnected = (cluster: Cluster, member: Member) => !['down', 'cutOff'].includes(conditionOf(cluster, member));

/** A validator that is cut off sees no other copy. An outdated report claims that all is well. */
const checksOf = (cluster: Cluster, member: Member): readonly ValidatorCheck[] => {
  const { current, holders, pick, sharesServer } = cluster;
  const condition = conditionOf(cluster, member);
  const check = { ready: true, reporter: member.name };
  if (condition === 'down' || (condition === 'cutOff' && pick([true, false]))) return [];
  if (sharesServer) {
    if (condition === 'starting') return [{ ...check, name: 'deliveries', status: 'unknown' }];
    if (condition === 'drained') return [{ ...check, name: 'deliveries', status: 'warning', reason: 'drained' }];
    return [{ ...check, name: 'deliveries', ...(includesKey(holders, member) && { detail: 'any text' }) }];
  }
  if (condition === 'starting') return [{ ...check, name: 'jetstream', status: 'unknown' }];
  const validators = validatorsOf(current.members);
  const visible = condition === 'cutOff' ? [member] : validators;
  const copies = visible.filter((other) => includesKey(holders, other));
  const placement = {
    ...{ canRunAlone: true, groups: [], hosts: [], validatorSet: validatorSetId(current) },
    isSettled: copies.length === validators.length && holders.length === copies.length,
    working: visible.filter((other) => other === member || isConnected(cluster, other)).map(({ name }) => name),
    soleHolders: validators.filter((own) => copies.every((other) => other === own)).map(({ name }) => name),
  };
  const outdated = { ...placement, validatorSet: '0', isSettled: true, soleHolders: [] };
  return [{ ...check, name: 'jetstream', placement: pick([placement, placement, placement, outdated]) }];
};

const chooseIntent = (cluster: Cluster, base: Snapshot): Intent => {
  const { history, pick, random, sharesServer, step } = cluster;
  const createMember = (name: string, role: Member['role'], offset = 0): Member => {
    const rank = role === 'validator' ? nextRank(base) + offset : undefined;
    const node = { name, role, rank, mac: Uint8Array.of(2, ...random(5)), groupShare: undefined };
    const addresses = rank === undefined || sharesServer ? [] : [addressOf(100 * step + offset)];
    return { ...toPublicMember(generateNodeMaterial(node, random)), addresses };
  };
  const validators = validatorsOf(base.members);
  const { addresses, name, role } = pick([...base.members, ...validators]);
  const acceptsLoss = pick([true, false, false]);
  const edit = (value: Edit, isDiskDestroyed = false): Intent => {
    return { type: 'edit', edits: [value], acceptsLoss, isDiskDestroyed };
  };
  const nextAddresses =
    role === 'validator' && !sharesServer ? [[addressOf(100 * step)], pick(validators).addresses] : [];
  return pick<() => Intent>([
    () => edit({ kind: 'add', member: createMember(`validator-${pick([1, 2, 3, 4, 5])}`, 'validator') }),
    () => edit({ kind: 'add', member: createMember(`node-${step}`, pick(['validator', 'validator', 'device'])) }),
    () => edit({ kind: 'remove', name }),
    () => edit({ kind: pick(['remove', 'revoke']), name }),
    () => edit({ kind: 'replace', member: createMember(name, role) }, pick([true, false, false])),
    () => edit({ kind: 'change', name, fields: { addresses: pick([addresses, ...nextAddresses]) } }),
    () => ({ type: 'renew' }),
    () => pick<Intent>([{ type: 'redeal', isRevoked: pick([true, false]) }, { type: 'bindParameters' }]),
    () => {
      const replacements = validators.map((member, index) => createMember(member.name, 'validator', index));
      const rebuild = { type: 'rebuild', validators: replacements, copies: [], acceptsLoss } as const;
      return pick<Intent>([{ type: 'handOver' }, { type: 'handOver', from: pick(history) }, rebuild]);
    },
  ])();
};

/** Returns the holders that the cluster can still get the data from after a change. */
const holdersAfter = (cluster: Cluster, next: Snapshot, plan: ChangePlan): Member[] => {
  const validators = validatorsOf(next.members);
  if (cluster.sharesServer) return cluster.holders.filter(({ peerId }) => peerId === validators[0]?.peerId);
  const hasReceiver = validators.some((member) => isConnected(cluster, member));
  // A replaced disk hands over nothing, even if the route secret stays.
  const canHandOver = (holder: Member): boolean =>
    !includesKey(cluster.current.members, holder) ||
    (isConnected(cluster, holder) && hasReceiver && validators.every(({ name }) => name !== holder.name));
  return cluster.holders.filter(
    (holder) => includesKey(validators, holder) || (plan.secrets?.routeSecret !== 'new' && canHandOver(holder)),
  );
};

const assertKeepsData = (cluster: Cluster, next: Snapshot, intent: Intent, plan: ChangePlan, isReported: boolean) => {
  const { current, holders, isLocal, sharesServer } = cluster;
  // The directory of a local validator keeps its JetStream data.
  if (holders.length === 0 || holdersAfter(cluster, next, plan).length > 0 || (isLocal && !sharesServer)) return;
  if (intent.type === 'rebuild') return;
  const loss = plan.losses.find(({ names }) => holders.some(({ name }) => names.includes(name)));
  assert(loss !== undefined && plan.warnings.includes(loss.risk), 'the plan does not list the loss of the last copy');
  const validators = validatorsOf(current.members);
  const isKnowable = (sharesServer || isReported) && holders.some((holder) => includesKey(validators, holder));
  if (intent.type === 'edit' && isKnowable && validators.length > 1)
    assert(intent.acceptsLoss, 'the last copy is lost without --accept-loss');
};

const sign = (cluster: Cluster, base: Snapshot, plan: ChangePlan, hasSystemKey: boolean): Snapshot => {
  const { admin, system } = cluster.material;
  const nowMs = genesisMs + cluster.step * 60_000;
  const tokenKey = plan.secrets && dealTokenKey(plan.fields.members, cluster.random, plan.secrets.threshold);
  const fields = plannedSnapshot(base, plan, nowMs, tokenKey);
  const generation = Math.max(generationOf(base) + Number(plan.isHandOver), fields.rebuild?.generation ?? 0);
  const proof = hasSystemKey
    ? issueAdminProof({ cluster: 'lab', admin: admin.publicKey, fromNs: fields.issuedAtNs, generation }, system)
    : signAdminProof(base.adminProof, nkeySigner(system.seed));
  const authority = { nowMs, proof, signer: nkeySigner(admin.seed), systemKey: system.publicKey };
  return signPlan(base, plan, fields, authority).snapshot;
};

const adopt = ({ edit, file, restoredRank, stored }: Directory, next: Snapshot): Directory => ({
  stored: next,
  file: mergeParameters(file, stored.settings, next.settings),
  edit: edit === next.settings?.parameters.matRegion ? undefined : edit,
  restoredRank,
});

/** Has one administrator attempt a change, checks the rules, and returns the outcome. */
const attemptChange = (cluster: Cluster, index: number): string => {
  const { configuredServers, current, isLocal, pick } = cluster;
  const directory = cluster.directories[index] as Directory;
  const isOnline = pick([true, true, true, false]);
  const checks = validatorsOf(current.members).flatMap((member) => (isOnline ? checksOf(cluster, member) : []));
  const base = checks.length > 0 ? current : directory.stored;
  const chosen = chooseIntent(cluster, base);
  // `upgrade` binds the parameters only once, and first merges the file with the newest membership.
  const intent: Intent =
    chosen.type === 'bindParameters' && base.settings?.hasBindingParameters ? { type: 'newLogins' } : chosen;
  const hasSystemKey = ['handOver', 'rebuild'].includes(intent.type) || pick([true, false]);
  const observation: Observation = {
    ...readReports(checks, validatorSetId(base)),
    ...{ configuredServers, hasSystemKey, isLoopback: isLocal, restoredRank: directory.restoredRank },
    localNames: isLocal ? validatorsOf(base.members).map(({ name }) => name) : [],
    knowsRouteSecret: pick([true, false]),
    directory: intent.type === 'bindParameters' ? adopt(directory, base) : directory,
    survivor: intent.type === 'rebuild' && checks.length > 0 ? 'validator' : undefined,
  };
  const attempt = { base, intent, observation, edit: directory.edit };
  let plan: ChangePlan;
  let next: Snapshot;
  try {
    plan = planChange(base, intent, observation);
    next = sign(cluster, base, plan, hasSystemKey);
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    assertRefusal(attempt, error);
    return error.code;
  }
  assertFields(attempt, plan, next);
  assertKeys(attempt, plan, next);
  if (base === current) assertKeepsData(cluster, next, intent, plan, observation.storage !== undefined);
  // The nodes reject a conflicting change, unless it begins a new generation. Its command then restores the directory.
  if (base !== current && (generationOf(next) <= generationOf(current) || compareSnapshots(next, current) <= 0))
    return 'conflict';
  const holders = holdersAfter(cluster, next, plan).filter(
    (holder) => base === current || includesKey(next.members, holder),
  );
  cluster.holders = holders.length > 0 || cluster.sharesServer ? holders : validatorsOf(next.members).slice(0, 1);
  cluster.current = next;
  cluster.history.push(next);
  cluster.directories[index] = adopt(directory, next);
  return plan.losses.length > 0 ? 'loss' : intent.type;
};

/** Stores new data on some connected validators, or completes the replication, which ends every handover. */
const moveData = (cluster: Cluster): void => {
  const { current, holders, pick, sharesServer } = cluster;
  const validators = validatorsOf(current.members);
  const connected = validators.filter((member) => isConnected(cluster, member));
  if (sharesServer) cluster.holders = validators.slice(0, 1);
  else if (connected.length > 0 && holders.some((holder) => isConnected(cluster, holder)))
    cluster.holders = pick([connected, [pick(connected)]]);
};

/** Runs one sequence of changes, and returns their outcomes. @throws AssertionError if a rule is violated */
export const runPlannerModel = async (seed: number): Promise<readonly string[]> => {
  const cluster = await createCluster(seed);
  const { backups, directories, pick } = cluster;
  const outcomes: string[] = [];
  for (cluster.step = 1; cluster.step <= stepCount; cluster.step++) {
    const index = pick([0, 1]);
    const directory = directories[index] as Directory;
    const edit = `region-${cluster.step}`;
    const event = pick(['fault', 'fault', 'data', 'data', 'edit', 'backup', 'restore']);
    if (event === 'fault') cluster.conditions.set(pick(validatorsOf(cluster.current.members)).peerId, pick(conditions));
    if (event === 'data') moveData(cluster);
    if (event === 'edit')
      directories[index] = { ...directory, edit, file: { preset: 'lab', parameters: { matRegion: edit } } };
    if (event === 'backup') backups.push({ ...directory, restoredRank: nextRank(directory.stored) - 1 });
    if (event === 'restore') directories[index] = pick([...backups, directory]);
    try {
      outcomes.push(attemptChange(cluster, index));
    } catch (cause) {
      throw new Error(`seed ${seed}, step ${cluster.step}, after ${outcomes.join(', ')}: ${cause}`, { cause });
    }
  }
  return outcomes;
};
