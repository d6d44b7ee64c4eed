/**
 * A device's check-in: one request to one validator, from which the device learns the current membership's hash and how
 * many members are online. It takes the place of watching the other members, and its size does not depend on them.
 */
import { askVerb } from '../../bus/askVerb.ts';
import { ignoreIsochronError } from '../../protocol/errors.ts';
import { validatorNamesOf } from '../../protocol/membership/types.ts';
import type { VerbReply } from '../../protocol/verbs.ts';
import { memo } from '../../runtime/world/memory.ts';
import { settlesWithin } from '../../timing/waiting.ts';
import type { NodeActorWorld } from '../world.ts';
import { currentSnapshot } from './currentSnapshot.ts';
import { readClocks } from './failureDetector.ts';
import { peerTable } from './peerTable.ts';

type Status = VerbReply<'membership.status'>;

interface CheckInResult {
  readonly validator: string;
  readonly status: Status;
}

/** How long a caller waits for a fresh count before it gets the previous one. */
const refreshWaitMs = 500;

class CheckIns {
  #last: Status | undefined;
  #turn: number | undefined;
  #pending: Promise<CheckInResult | undefined> | undefined;

  /** Returns a validator's last count with this device included, or undefined if no validator is reachable. */
  count({ bus, identity }: NodeActorWorld): Pick<Status, 'absent' | 'online'> | undefined {
    if (this.#last === undefined || bus.status().type !== 'connected') return undefined;
    const absent = this.#last.absent.filter((name) => name !== identity.name);
    return { absent, online: this.#last.online + this.#last.absent.length - absent.length };
  }

  /** Asks the validators in turn until one replies. Concurrent callers share one request. */
  run(world: NodeActorWorld, brief: boolean): Promise<CheckInResult | undefined> {
    this.#pending ??= this.#askInTurn(world, brief).finally(() => {
      this.#pending = undefined;
    });
    return this.#pending;
  }

  /** Updates the count, with the names of the absent devices, for a caller that is asking this device. */
  async refresh(world: NodeActorWorld): Promise<void> {
    await settlesWithin(world.clock, refreshWaitMs, this.run(world, false));
  }

  async #askInTurn(world: NodeActorWorld, brief: boolean): Promise<CheckInResult | undefined> {
    const peers = peerTable.of(world);
    const names = validatorNamesOf(currentSnapshot(world)?.snapshot ?? { members: [] });
    this.#turn = (this.#turn ?? Math.floor(world.random.fraction() * names.length)) + 1;
    const start = this.#turn % names.length;
    const candidates = [...names.slice(start), ...names.slice(0, start)];
    let result: CheckInResult | undefined;
    for (const validator of candidates) {
      // A second reply suggests a duplicate, which no other validator can find if this is the only one.
      const options = { also: () => peers.requestPing(validator) };
      const status = await askVerb(world.bus, validator, 'membership.status', { brief }, options).catch(
        ignoreIsochronError,
      );
      if (status !== undefined) result = { validator, status };
      // A removed validator has no count, but its membership may still be news.
      if (status !== undefined && status.state !== 'unconfigured') break;
    }
    this.#last = result?.status.state === 'unconfigured' ? undefined : result?.status;
    recordValidators(world, this.#last?.absent ?? names);
    return result;
  }
}

/**
 * An absence is confirmed with a ping. Otherwise one validator could declare the others absent, and would then be the
 * majority that may stop this device as a duplicate.
 */
const recordValidators = (world: NodeActorWorld, absentNames: readonly string[]): void => {
  const peers = peerTable.of(world);
  for (const name of peers.names) {
    if (!absentNames.includes(name)) peers.recordResponse(name, 0, readClocks(world));
    else if (peers.get(name)?.state !== 'gone') peers.requestPing(name);
  }
};

export const checkIns = memo('membership.checkIns', () => new CheckIns());
