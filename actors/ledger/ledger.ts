/**
 * The `ledger` actor (effects of `machines/ledger.ts`), with which validators agree on a blockchain of the cluster's
 * changes. This file also has the `ledger.*` RPC methods, and the supervision tree that adds the sync actors.
 */
import { ledgerMachine } from '../../machines/ledger.ts';
import { fromUtf8, toHex } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { blockHash } from '../../protocol/ledger/block.ts';
import { decodeDelta } from '../../protocol/ledger/state.ts';
import type { BlockSummary, LedgerStatus } from '../../protocol/ledger/verbs.ts';
import { type ActorWorld, anyDefinition, hears } from '../../runtime/core/definition/define.ts';
import { audit } from '../../runtime/observability/audit.ts';
import { actor, type ChildDefinition, supervisor } from '../../runtime/supervisor/tree.ts';
import type { AnswersOf } from '../answers.ts';
import { clockFact, leaderFact, membersFact, presenceFact } from '../facts.ts';
import { defineRestartGroup } from '../restartGroup.ts';
import { canClaimNextTerm } from '../time/terms.ts';
import { defineNodeActor, type NodeActorWorld, type NodeWorld } from '../world.ts';
import type { ClusterLedger, NotifyActor } from './clusterLedger.ts';
import type { HeightRecord } from './lossGuard.ts';
import { ledgerPause, storePause, tryStorePause } from './pause.ts';
import { openLedger } from './rebuild.ts';
import { acceptRecovery, describeNextSet } from './recovery.ts';
import { type SyncHandlers, syncActors } from './sync/sync.ts';

/**
 * Number of epochs between polls of the other validators while this node is up to date. Polling is only a fallback,
 * because every decision is also announced.
 */
const pollEveryEpochs = 4;
const retryMs = 1_000;
/**
 * Maximum backoff while too few validators reply. It is short, because polling is cheap and the ledger cannot resume
 * until this node notices their return.
 */
const peerRetryMsMax = 2_000;

class BlockNotFoundError extends IsochronError {
  constructor(height: number, first: number, last: number) {
    const range = last === 0 ? 'the ledger has no blocks yet' : `the ledger has blocks ${first} to ${last}`;
    super('BLOCK_NOT_FOUND', 404, `there is no block ${height}: ${range}`, { details: { height, first, last } });
  }
}

type GetLedger = (world: NodeActorWorld) => ClusterLedger;

/** The sync actors also run without a cluster, so their callbacks are declared for any World. */
const asNodeWorld = (world: ActorWorld): NodeActorWorld => world as NodeActorWorld;

/** Returns the RPC methods that the `sync` actor serves: its status, and an operator's start and stop. */
const syncHandlers =
  (getLedger: GetLedger): SyncHandlers =>
  (actorWorld) => {
    const world = asNodeWorld(actorWorld);
    const { context, voter } = getLedger(world);
    const { blocks, peers, progress } = context;
    return {
      'ledger.status': ({ value, context: { targetHeight, activeStrategy, reason } }): LedgerStatus => ({
        state: value,
        height: blocks.height,
        targetHeight: Math.max(targetHeight, blocks.height),
        strategy: value === 'syncing' ? activeStrategy : null,
        peers: peers.all.length,
        reason,
        votes: voter.isVoting,
        hasVoted: voter.lastLockedHeader !== undefined,
        hash: blocks.last === undefined ? null : toHex(blockHash(blocks.last)),
        progress: progress.progress,
        nextSet: describeNextSet(world, context),
      }),
      'ledger.start': (_snapshot, request) => {
        const { to = null, strategy = null, acceptLoss = false } = request.payload;
        audit(world.log, request, {});
        if (acceptLoss) getLedger(world).acceptLoss();
        world.self.send({ type: 'sync.start', to, strategy });
        storePause(world, null);
        return {};
      },
      'ledger.stop': (_snapshot, request) => {
        audit(world.log, request, {});
        world.self.send({ type: 'sync.stop' });
        // Persist the stop here, so that a disk error reaches the operator. The statechart also persists the stop, but
        // would only log the error.
        storePause(world, 'stopped');
        return {};
      },
    };
  };

/**
 * Returns one block with its entries as text.
 * @throws BlockNotFoundError
 */
const summarizeBlock = (
  world: NodeActorWorld,
  { context }: ClusterLedger,
  height: number | undefined,
): BlockSummary => {
  const { blocks, sets } = context;
  const blockHeight = height ?? blocks.height;
  const header = blocks.headerAt(blockHeight);
  if (header === undefined) throw new BlockNotFoundError(blockHeight, blocks.first, blocks.height);
  const key = sets.lookup(header.set)?.validators[header.proposer]?.key;
  const proposer = world.facts
    .get(membersFact)
    ?.all.find(({ peerKey }) => key !== undefined && toHex(peerKey) === toHex(key));
  const delta = decodeDelta(blocks.payloads(blockHeight, blockHeight, 0));
  return {
    height: blockHeight,
    hash: toHex(blockHash(header)),
    parent: toHex(header.parent),
    view: header.view,
    timeMs: header.timeMs,
    proposer: proposer?.name ?? null,
    entries: [...delta].map(([entry, value]) => ({ key: entry, value: value === null ? null : fromUtf8(value) })),
  };
};

/**
 * Asks the election to claim a term above `term`, which gives this leader a new range of views (numbered voting
 * attempts). A healthy leader would otherwise keep its term indefinitely, and could never propose again.
 */
const requestTermAbove = (world: NodeActorWorld, term: number): void => {
  if (canClaimNextTerm(world, term)) world.actor('election').send({ type: 'term.seen', term });
};

const defineLedger = (getLedger: GetLedger) =>
  defineNodeActor({
    name: 'ledger',
    machine: ledgerMachine,
    effects: (world) => ({
      decideBlock: async ({ term }) => ({
        hasPendingChanges: await getLedger(world).decide(term, (laterTerm) => requestTermAbove(world, laterTerm)),
      }),
    }),
    // These subscriptions turn changes of the node's state into events of the statechart.
    hears: (world) => {
      let epoch = -1;
      let reachableValidators: readonly string[] = [];
      return [
        hears(presenceFact, ({ connected }) => {
          const previouslyReachable = reachableValidators;
          reachableValidators = getLedger(world)
            .otherValidators()
            .filter((name) => connected.includes(name));
          if (reachableValidators.every((name) => previouslyReachable.includes(name))) return undefined;
          world.actor('sync').send({ type: 'peer.returned' });
          return { type: 'validator.ready' };
        }),
        hears(leaderFact, (leader) =>
          leader?.self ? { type: 'leadership.won', term: leader.term } : { type: 'leadership.lost' },
        ),
        hears(clockFact, (clusterClock) => {
          // `head` is the leader.
          if (clusterClock.epoch === epoch || clusterClock.head === null) return undefined;
          epoch = clusterClock.epoch;
          return { type: 'epoch.started' };
        }),
      ];
    },
    answers: (world): AnswersOf<typeof ledgerMachine> => ({
      'ledger.round': (_snapshot, { from, payload }) => getLedger(world).voter.handleRequest(from, payload),
      'ledger.fetch': (_snapshot, { from, payload }) => {
        const ledger = getLedger(world);
        // A validator asks for the chain tip just before it resumes voting, so a failed round may now be worth
        // retrying.
        if (payload.want === 'head' && ledger.otherValidators().includes(from))
          world.self.send({ type: 'validator.ready' });
        return ledger.context.supplier.answer(from, payload);
      },
      'ledger.recover': (_snapshot, request) => {
        audit(world.log, request, {});
        acceptRecovery(world, getLedger(world).context, request.payload.envelope);
        world.self.send({ type: 'recovery.authorised' });
        return {};
      },
      'ledger.origin': () => ({ envelope: getLedger(world).origin.envelope }),
      'ledger.show': (_snapshot, { payload }) => summarizeBlock(world, getLedger(world), payload.height),
    }),
  });

/**
 * Restart backoff of the ledger. It is long enough that a failing ledger never exhausts the node's restart limit, so
 * timekeeping and key rotation keep running.
 */
const ledgerRestartBackoff = { minMs: 15_000, maxMs: 60_000, resetAfterMs: 60_000 };

/**
 * Builds the ledger's supervision tree.
 * @param node the node's World
 * @param heightRecord lets a sole validator detect the loss of its whole store
 */
export const ledgerChildren = (
  node: Pick<NodeWorld, 'clock' | 'log' | 'config'>,
  heightRecord?: HeightRecord,
): readonly ChildDefinition[] => {
  const { clock, log, config } = node;
  let ledger: ClusterLedger | undefined;
  // Events are sent through the World of the actor that last used the ledger, because an exited actor can no longer
  // send.
  let latestWorld: NodeActorWorld | undefined;
  const notify: NotifyActor = (name, type) => void latestWorld?.actor(name).send({ type });
  const getLedger: GetLedger = (world) => {
    latestWorld = world;
    // Use the node's clock and log, because an actor's own are disposed of when it restarts.
    ledger ??= openLedger({ ...world, clock, log: log.child({ actor: 'chain' }) }, notify, heightRecord);
    return ledger;
  };
  const pollIntervalMs = pollEveryEpochs * config.parameters.epochDurationMs;
  const definitions = [
    ...syncActors(
      (world) => getLedger(asNodeWorld(world)).run,
      { pollIntervalMs, retryMs, peerRetryMsMax },
      {
        answers: syncHandlers(getLedger),
        loadPause: (world) => ledgerPause.of(world),
        storePause: (world, pause) => tryStorePause(asNodeWorld(world), pause),
      },
    ),
    anyDefinition(defineLedger(getLedger)),
  ];
  const children = definitions.map((definition) => actor(definition));
  return [supervisor(defineRestartGroup('chain', 'one_for_all', children), { backoff: ledgerRestartBackoff })];
};
