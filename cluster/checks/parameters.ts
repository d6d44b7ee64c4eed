/** Restarts a node whose membership has other parameters than those with which it started, and reports that meanwhile. */
import { membersFact } from '../../actors/facts.ts';
import { currentSnapshot } from '../../actors/membership/currentSnapshot.ts';
import type { NodeWorld } from '../../actors/world.ts';
import { askVerb, type RequestSender } from '../../bus/askVerb.ts';
import { ignoreIsochronError } from '../../protocol/errors.ts';
import type { HealthCheck } from '../../protocol/health.ts';
import {
  bindingParameters,
  differingParameters,
  pickParameters,
  restartParameterNames,
  startupParameterNames,
} from '../../protocol/membership/signedParameters.ts';
import type { Members } from '../../protocol/membership/types.ts';
import type { System } from '../../runtime/system/system.ts';
import { sleepUnlessAborted } from '../../timing/waiting.ts';
import { messageOf } from '../errors.ts';
import { type NodeFiles, readFilesToStart } from '../files/nodeFiles.ts';
import { deviceDelayMs, findBlockers, restartCheckName } from '../membership/restartTurn.ts';
import { saveMembership } from '../membership/savedMembership.ts';
import { formatNameList } from '../status/view.ts';

const pollMs = 1_000;
const obstacleRetryMs = 10_000;

interface FollowingNode {
  readonly files: NodeFiles;
  readonly world: Pick<NodeWorld, 'clock' | 'log'> & { readonly bus: RequestSender };
  readonly system: Pick<System, 'facts' | 'memory'>;
  /** Returns all health checks of this node. */
  readonly checks: () => readonly HealthCheck[];
  readonly restart: () => void;
  readonly signal: AbortSignal;
}

export class ParameterFollower {
  readonly #node: FollowingNode;
  readonly #startedAtMs: number;
  /** The parameters that need a restart, or undefined if the signed values are invalid. */
  #names: readonly string[] | undefined = [];
  #isFollowing = false;
  #blockers: readonly string[] = [];
  /** Why a restart would fail, or would not apply the parameters. */
  #obstacle: string | undefined;

  constructor(node: FollowingNode) {
    this.#node = node;
    this.#startedAtMs = node.world.clock.elapsed();
    node.system.facts.hear(membersFact, (members) => this.#onMembers(members));
  }

  /** Until the parameters are binding, the check passes and carries the node's values for `status` and `upgrade`. */
  checks(): readonly HealthCheck[] {
    const { files, system } = this.#node;
    const check = { name: 'parameters', ready: true };
    if (!(currentSnapshot(system) ?? files).snapshot.settings?.hasBindingParameters)
      return [{ ...check, parameters: pickParameters(files.parameters, startupParameterNames) }];
    if (this.#names === undefined) {
      const fix = { advice: 'sign valid values, or upgrade these nodes', command: ['config'] };
      return [{ ...check, reason: 'ignoring the signed parameters, which are invalid for this version', fix }];
    }
    if (this.#names.length === 0) return [];
    const text = `still running with older values of the parameters ${this.#names.join(', ')}`;
    if (this.#obstacle !== undefined) {
      const fix = { advice: 'fix that cause on its machine; the node then restarts by itself' };
      return [{ ...check, reason: `${text}, and cannot restart: ${this.#obstacle}`, fix }];
    }
    const blockerText = this.#blockers.length === 0 ? '' : ` after ${formatNameList(this.#blockers)}`;
    const fix = { advice: 'wait; a validator restarts only while all the others are healthy' };
    return [{ name: restartCheckName, ready: true, reason: `${text}, until it restarts itself${blockerText}`, fix }];
  }

  #onMembers(members: Members | null): void {
    const { config, parameters } = this.#node.files;
    const signed = members?.settings?.hasBindingParameters ? bindingParameters(config, members.settings) : parameters;
    this.#names = signed && differingParameters(parameters, signed, restartParameterNames);
    if (members && this.#names?.length && !this.#isFollowing) void this.#follow(members);
  }

  async #follow({ devices }: Members): Promise<void> {
    const { files, restart, signal, world } = this.#node;
    const { clock, log } = world;
    const position = devices.findIndex(({ name }) => name === files.config.name);
    const isDevice = position >= 0;
    this.#isFollowing = true;
    await sleepUnlessAborted(
      clock,
      isDevice ? deviceDelayMs(position, clock.elapsed() - this.#startedAtMs) : 0,
      signal,
    );
    // A validator needs its turn twice in a row, because another one may not have seen it waiting the first time.
    let wasReady = isDevice;
    while (!signal.aborted && this.#names?.length) {
      this.#blockers = isDevice ? [] : await this.#fetchBlockers();
      if (this.#blockers.length === 0) this.#obstacle = await this.#findObstacle();
      const isReady = this.#blockers.length === 0 && this.#obstacle === undefined;
      if (isReady && wasReady && this.#names?.length) {
        log.info('parameters_changed', { names: this.#names.join(', ') });
        return restart();
      }
      wasReady = isReady || isDevice;
      await sleepUnlessAborted(clock, this.#obstacle === undefined ? pollMs : obstacleRetryMs, signal);
    }
    this.#isFollowing = false;
    this.#obstacle = undefined;
  }

  async #fetchBlockers(): Promise<readonly string[]> {
    const { checks, files, system, world } = this.#node;
    const { name: ownName } = files.config;
    const fetchHealth = async ({ name }: { readonly name: string }) => ({
      name,
      checks: (await askVerb(world.bus, name, 'health.get', {}).catch(ignoreIsochronError))?.checks,
    });
    const validators = system.facts.get(membersFact)?.validators ?? [];
    const others = await Promise.all(validators.filter(({ name }) => name !== ownName).map(fetchHealth));
    return findBlockers(
      { name: ownName, checks: checks() },
      others,
      this.#names?.includes('beaconIntervalMs') === true,
    );
  }

  /** Reads the files as the next start will, because nobody may be able to visit a node that stays down. */
  async #findObstacle(): Promise<string | undefined> {
    const { checks, files, system } = this.#node;
    try {
      saveMembership(files, currentSnapshot(system) ?? files);
      const { parameters } = await readFilesToStart(files.dir);
      if (differingParameters(files.parameters, parameters, restartParameterNames).length === 0)
        return 'its membership.json has the older values';
      return checks().find(({ name }) => name === 'disk')?.reason;
    } catch (error) {
      return messageOf(error);
    }
  }
}
