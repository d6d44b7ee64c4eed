/** Builds observations of JetStream for the pure decisions about peers and replicas. */
import { buildRoster, type Observation } from '../../../cluster/host/servers/roster.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import { type Peers, peerIdOf, type StreamReplicas } from '../../../storage/jetstream/peers.ts';

/** Servers are written as in `1 2-4`, which means `validator-1`, and `validator-2` under its name for rank 4. */
export interface Scene {
  /** The members, in the same notation: the second number is the rank. */
  readonly members: string;
  readonly peers: string;
  /** The servers that run JetStream. Default: the peers. */
  readonly running?: string;
  readonly waiting?: string;
  /** The replicas of one stream. */
  readonly stream?: string;
  /** The replicas that lack messages. */
  readonly lagging?: string;
  readonly streamState?: Partial<StreamReplicas>;
  /** Default: true if a majority is running. */
  readonly hasLeader?: boolean;
  /** Whether the absent servers have only just disappeared. */
  readonly isRecent?: boolean;
  readonly state?: Partial<Peers>;
}

const wordsOf = (text = ''): readonly string[] => text.split(' ').filter(Boolean);
export const serverNamed = (server: string): string => `isochron-lab-validator-${server}`;
const namesOf = (text?: string): readonly string[] => wordsOf(text).map(serverNamed);

export const membershipOf = ({ members }: Pick<Scene, 'members'>): Snapshot =>
  ({
    rankMax: 9,
    members: wordsOf(members)
      .map((word) => word.split('-'))
      .map(([number, rank = number]) => ({
        name: `validator-${number}`,
        role: 'validator',
        peerId: `U${rank}`,
        rank: Number(rank),
        addresses: [`/dns4/v${number}.example.com/tcp/4222`],
      })),
  }) as never;

export const observe = (scene: Scene): Observation => {
  const running = namesOf(scene.running ?? scene.peers);
  const hasMajority = (names: readonly string[]) =>
    2 * names.filter((name) => running.includes(name)).length > names.length;
  const listedIds = new Set(namesOf(scene.peers).map(peerIdOf));
  const replicas = namesOf(scene.stream);
  const lastSeqs = replicas
    .filter((name) => running.includes(name))
    .map((name) => [peerIdOf(name), namesOf(scene.lagging).includes(name) ? 0 : 5] as const);
  const stream = {
    ids: new Set(replicas.map(peerIdOf)),
    lastSeqByPeer: new Map(lastSeqs),
    configured: replicas.length,
    hasLeader: hasMajority(replicas),
    isMoving: false,
    ...scene.streamState,
  };
  const peers: Peers = {
    answering: new Set([...running, ...namesOf(scene.waiting)]),
    disabled: new Set(namesOf(scene.waiting)),
    ids: (scene.hasLeader ?? hasMajority(namesOf(scene.peers))) ? listedIds : undefined,
    listedIds,
    namesById: new Map(),
    tags: new Map(),
    canEvacuate: true,
    isRescued: false,
    streams: new Map(replicas.length === 0 ? [] : [['log', stream]]),
    ...scene.state,
  };
  const roster = buildRoster({ cluster: 'lab', membership: membershipOf(scene), configuredNames: [] }, peers);
  const absentServers = [...roster.members, ...roster.leaving].filter(({ name }) => !peers.answering.has(name));
  return {
    ...roster,
    previousPeers: peers,
    isLeaderless: !roster.hasLeader && !scene.isRecent,
    downIds: new Set(scene.isRecent ? [] : absentServers.map(({ id }) => id)),
  };
};
