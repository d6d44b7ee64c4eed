/**
 * Publishes a validator's view of the epoch, the leader and the membership as JSON events. Every validator publishes, so
 * that subscribers get the events during a failover and on each side of a partition. What a validator learns when it
 * starts is not a change, so it is not published.
 */
import { type EventPublisher, publishEvent } from '../bus/publishEvent.ts';
import { toHex } from '../protocol/bytes.ts';
import { events } from '../protocol/events.ts';
import type { Members } from '../protocol/membership/types.ts';
import { epochStart } from '../protocol/time/epochs.ts';
import type { FactBoard } from '../runtime/core/messaging/facts.ts';
import { clockFact, epochTiming, leaderFact, membersFact } from './facts.ts';
import type { NodeWorld } from './world.ts';

type PublishingWorld = EventPublisher & Pick<NodeWorld, 'config'>;

export const publishClusterEvents = (world: PublishingWorld, facts: FactBoard): void => {
  publishEpochs(world, facts);
  publishLeaders(world, facts);
  publishMemberships(world, facts);
};

const publishEpochs = (world: PublishingWorld, facts: FactBoard): void => {
  let lastEpoch: number | undefined;
  facts.hear(clockFact, ({ epoch, head: leader, synchronized }) => {
    if (leader === null || epoch === lastEpoch) return;
    const isFirst = lastEpoch === undefined;
    lastEpoch = epoch;
    if (isFirst) return;
    const timing = epochTiming(world);
    publishEvent(world, events, 'event.epochBegan', {
      id: String(epoch),
      epoch,
      epochStartMs: epochStart(epoch, timing),
      epochDurationMs: timing.epochDurationMs,
      synchronized,
    });
  });
};

const publishLeaders = (world: PublishingWorld, facts: FactBoard): void => {
  let lastId: string | undefined;
  facts.hear(leaderFact, (leader) => {
    if (leader === null) return;
    const { name, self: isSelf, term } = leader;
    const id = `${term}:${name}`;
    // Winning an election is a change even for a validator that has seen no earlier leader.
    const isChange = lastId === undefined ? isSelf : id !== lastId;
    lastId = id;
    if (isChange) publishEvent(world, events, 'event.leaderChanged', { id, leader: name, term });
  });
};

const namesMissingFrom = (members: Members, others: Members): string[] =>
  others.all.flatMap(({ name }) => (members.byName(name) === undefined ? [name] : []));

/** Two administrators can sign the same sequence number, so the ID also contains the start of the hash. */
const membershipId = ({ hash, seq }: Members): string =>
  `${seq}:${hash === undefined ? '' : toHex(hash.subarray(0, 8))}`;

const publishMemberships = (world: PublishingWorld, facts: FactBoard): void => {
  let lastMembers: Members | undefined;
  facts.hear(membersFact, (members) => {
    if (members === null) return;
    const previous = lastMembers;
    lastMembers = members;
    if (previous === undefined || membershipId(previous) === membershipId(members)) return;
    publishEvent(world, events, 'event.membershipChanged', {
      id: membershipId(members),
      version: members.seq,
      added: namesMissingFrom(previous, members),
      removed: namesMissingFrom(members, previous),
    });
  });
};
