/**
 * The health check of the ledger, the chain of blocks that the leader proposes and the validators vote on. Each
 * validator checks whether it is voting and whether a quorum is reachable. The leader also checks whether its proposals
 * are being committed, which detects a stall regardless of its cause.
 */

import { z } from 'zod';
import { clusterNow, leaderFact, membersFact, presenceFact } from '../../actors/facts.ts';
import { currentSnapshot } from '../../actors/membership/currentSnapshot.ts';
import { askVerb } from '../../bus/askVerb.ts';
import { toHex } from '../../protocol/bytes.ts';
import type { Fix, HealthCheck } from '../../protocol/health.ts';
import type { LedgerStatus } from '../../protocol/ledger/verbs.ts';
import { stateText } from '../../protocol/supervisor/withoutSchemas.ts';
import { flattenTree } from '../../runtime/observability/health.ts';
import { deadline } from '../../timing/waiting.ts';
import { messageOf } from '../errors.ts';
import { applyCommand } from '../membership/nextStep.ts';
import { isStoppedOrFailed, showLogFix, startChildFix } from '../status/health.ts';
import { ledgerQuorum } from '../status/tolerance.ts';
import { formatNameList } from '../status/view.ts';
import { checkResultBuilders, DebouncedFault, findChild, type Monitor, type MonitoredNode } from './monitor.ts';

/** Grace period for a newly started validator, which needs a few attempts to find its peers. */
const catchUpGraceMs = 10_000;
/** Grace period for a returning validator, which the failure detector takes up to two rounds to notice. */
const reconnectGraceMs = 4_000;
/** An upper bound for one voting round, including its timeouts. */
const roundMs = 10_000;
const probeTimeoutMs = 5_000;
const nsPerMs = 1_000_000n;

const { ok, problem, unknown } = checkResultBuilders('ledger');
const proposerContextSchema = z.object({ reason: z.string().nullable() });
const statusFix = (advice: string): Fix => ({ advice, command: ['ledger', 'status'] });

export class LedgerMonitor implements Monitor {
  readonly #node: MonitoredNode;
  readonly #notVotingFault: DebouncedFault;
  readonly #noQuorumFault: DebouncedFault;
  readonly #notCommittingFault: DebouncedFault;
  #status: LedgerStatus | undefined;
  /** Why the last probe failed. */
  #probeError = '';
  /**
   * The error code of the last failed block proposal at the current height. It is kept until a block is committed. The
   * failures may stop without a recovery, because the leader stops proposing once its pending change expires.
   */
  #proposalError: string | null = null;

  constructor(node: MonitoredNode) {
    const { clock, config } = node.world;
    this.#node = node;
    this.#notVotingFault = new DebouncedFault(clock, catchUpGraceMs);
    this.#noQuorumFault = new DebouncedFault(clock, reconnectGraceMs);
    // The leader proposes once per epoch, so this grace period lets a failed proposal be retried before it is reported.
    this.#notCommittingFault = new DebouncedFault(clock, config.parameters.epochDurationMs + roundMs);
  }

  async probe(): Promise<void> {
    try {
      await deadline(this.#node.world.clock, probeTimeoutMs, () => this.#fetchStatus());
    } catch (error) {
      this.#status = undefined;
      this.#probeError = messageOf(error);
    }
    this.#notVotingFault.observe(this.#status?.votes !== true && this.#status?.state !== 'stopped');
    this.#noQuorumFault.observe(!this.#quorumStatus().hasQuorum);
    this.#notCommittingFault.observe(this.#isLeader && this.#proposalError !== null);
  }

  suspectsFault(): boolean {
    return [this.#notVotingFault, this.#noQuorumFault, this.#notCommittingFault].some(({ isPresent }) => isPresent);
  }

  async #fetchStatus(): Promise<void> {
    const { askOwnNode, world } = this.#node;
    const { name } = world.identity;
    const localBus = { ask: (_to: string, verb: string, request: unknown) => askOwnNode(verb, request) };
    const status = await askVerb(localBus, name, 'ledger.status', {});
    if (status.height !== this.#status?.height || !this.#isLeader) {
      this.#proposalError = null;
      this.#notCommittingFault.observe(false);
    }
    this.#status = status;
    if (!this.#isLeader) return;
    const { context, value } = await askVerb(localBus, name, 'actor.snapshot', { id: `${name}/ledger` });
    // The error is read only between voting rounds. During a round, the context still holds the previous round's error.
    if (!['leading.idle', 'leading.retrying'].includes(stateText(value))) return;
    this.#proposalError = proposerContextSchema.parse(context).reason ?? this.#proposalError;
  }

  get #isLeader(): boolean {
    return this.#node.system.facts.get(leaderFact)?.self === true;
  }

  get #isMembershipExpired(): boolean {
    const { system, world } = this.#node;
    const validToNs = currentSnapshot(system)?.snapshot.adminProof.validToNs;
    return validToNs !== undefined && Number(validToNs / nsPerMs) < clusterNow({ ...world, facts: system.facts });
  }

  #quorumStatus() {
    const { system, world } = this.#node;
    const validatorNames = (system.facts.get(membersFact)?.validators ?? []).map(({ name }) => name);
    const connectedNames = new Set([world.identity.name, ...(system.facts.get(presenceFact)?.connected ?? [])]);
    const unreachableNames = validatorNames.filter((name) => !connectedNames.has(name)).sort();
    const quorum = ledgerQuorum(validatorNames.length);
    return {
      validatorCount: validatorNames.length,
      unreachableNames,
      quorum,
      hasQuorum: validatorNames.length - unreachableNames.length >= quorum,
    };
  }

  check(): HealthCheck {
    const outage = this.#diagnoseOutage();
    if (outage !== undefined) return this.#notVotingResult(outage.cause, outage.fix);
    const { validatorCount, hasQuorum, unreachableNames, quorum } = this.#quorumStatus();
    if (!hasQuorum) {
      if (!this.#noQuorumFault.isConfirmed) return unknown(`waiting for ${formatNameList(unreachableNames)}`);
      const reason = `the ledger cannot commit blocks: it needs ${quorum} of ${validatorCount} validators and cannot reach ${formatNameList(unreachableNames)}`;
      return problem('failed', reason, statusFix(`start or reconnect ${formatNameList(unreachableNames)}, then check`));
    }
    return this.#checkProgress();
  }

  /**
   * Returns the cause and a fix if the ledger actors are down. This is reported without a grace period, because the
   * supervision tree shows their status reliably.
   */
  #diagnoseOutage(): { readonly cause: string; readonly fix: Fix } | undefined {
    const { name } = this.#node.world.identity;
    const chain = findChild(this.#node, 'chain');
    if (chain === undefined || chain.status === 'restarting')
      return { cause: 'its ledger actors have crashed and are waiting to restart', fix: showLogFix(name) };
    const stoppedChild = flattenTree(chain).find(isStoppedOrFailed);
    if (stoppedChild !== undefined)
      return { cause: `${stoppedChild.id} is ${stoppedChild.status}`, fix: startChildFix(stoppedChild.id) };
    const state = findChild(this.#node, 'sync')?.state;
    const command = ['ledger', 'start', name];
    if (this.#status?.reason === 'LEDGER_LOST') {
      const advice = "restore the node's data.sqlite and data.sqlite-bulk, or continue without the lost blocks";
      const fix = { advice, command: [...command, '--accept-loss'] };
      return { cause: 'it has lost blocks of which it had the only copy', fix };
    }
    if (state === 'stopped') return { cause: 'an operator stopped it', fix: { advice: 'resume voting', command } };
    if (state !== 'halted') return undefined;
    const advice = 'find out who signed both blocks (docs/ledger.md), then resume';
    return { cause: 'it found two final blocks with the same height', fix: { advice, command } };
  }

  #checkProgress(): HealthCheck {
    const status = this.#status;
    if (this.#notVotingFault.isConfirmed) {
      const { name } = this.#node.world.identity;
      if (status === undefined) return this.#notVotingResult(this.#probeError, showLogFix(name));
      if (status.reason === null)
        return this.#notVotingResult('it is catching up', statusFix('wait for it to finish; to check progress'));
      const retryFix = { advice: 'it retries within a minute; to retry now', command: ['ledger', 'start', name] };
      return this.#notVotingResult(`it cannot catch up (${status.reason})`, retryFix);
    }
    if (status?.votes !== true) return unknown('catching up');
    if (status.nextSet?.needsRecovery === true) {
      const reason = 'the ledger cannot commit blocks: too many of its validators were removed or have new keys';
      const fix = { advice: 'authorise the current validators', command: this.#recoveryCommand(status.nextSet.keys) };
      return { ...problem('failed', reason, fix), needsRecovery: true };
    }
    if (!this.#isLeader || !this.#notCommittingFault.isPresent) return ok(`height ${status.height}`);
    if (!this.#notCommittingFault.isConfirmed) return unknown(`retrying block ${status.height + 1}`);
    const reason = `the ledger is stalled at height ${status.height}: the leader's proposals fail (${this.#proposalError})`;
    // A validator that missed the last change of the membership rejects it once its authorisation has expired.
    if (this.#isMembershipExpired)
      return problem('failed', reason, { advice: 'renew the expired membership', command: ['membership', 'renew'] });
    return problem('failed', reason, statusFix('bring validators that are not voting back online; see'));
  }

  /** `membership apply` also finishes the rest of the change, but never signs a recovery with the system key. */
  #recoveryCommand(keys: readonly string[]): string[] {
    const validators = this.#node.system.facts.get(membersFact)?.validators ?? [];
    const lostKeys = keys.filter((key) => validators.every(({ peerKey }) => toHex(peerKey) !== key));
    return lostKeys.length >= ledgerQuorum(keys.length) ? ['ledger', 'recover'] : applyCommand;
  }

  /**
   * Reports that this validator is not voting. That is a failure if it is the leader or the others lack a quorum, and
   * otherwise a warning.
   */
  #notVotingResult(cause: string, fix: Fix): HealthCheck {
    const { validatorCount, unreachableNames, quorum } = this.#quorumStatus();
    const otherVoterCount = validatorCount - unreachableNames.length - 1;
    return this.#isLeader || otherVoterCount < quorum
      ? problem('failed', `not voting, so the ledger cannot commit blocks: ${cause}`, fix)
      : problem('warning', `not voting on ledger blocks: ${cause}`, fix);
  }
}
