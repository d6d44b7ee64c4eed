/** The validator's actor. It challenges devices, checks their proofs and admits them with a token. */
import { timingSafeEqual } from 'node:crypto';
import { action, defineActor, hears, IsochronError } from 'isochron';
import { askNode, nodeFacts } from 'isochron/node';
import { assign, setup } from 'xstate';
import { admit, challenge, computeProof } from './protocol.mts';

/** The newest token of each device, and the tokens that it replaced. */
type Sessions = Record<string, { matId: string; recentMatIds: string[] }>;

const machine = setup({
  types: {
    context: {} as { sessions: Sessions },
    events: {} as { type: 'keysReady' | 'keysLost' | 'revocations' } | { type: 'admitted'; sessions: Sessions },
  },
  actions: { revokeRenewals: action<Sessions>() },
}).createMachine({
  context: { sessions: {} },
  initial: 'waitingForKeys',
  states: { waitingForKeys: {}, serving: {} },
  on: {
    keysReady: '.serving',
    keysLost: '.waitingForKeys',
    admitted: {
      actions: [
        assign({ sessions: ({ context, event }) => ({ ...context.sessions, ...event.sessions }) }),
        { type: 'revokeRenewals', params: ({ event }) => event.sessions },
      ],
    },
    revocations: { actions: { type: 'revokeRenewals', params: ({ context }) => context.sessions } },
  },
});

export const authenticator = defineActor({
  name: 'authenticator',
  machine,
  durable: { version: 1 },
  hears: () => [
    hears(nodeFacts.keys, (keys) => ({ type: keys === null ? 'keysLost' : 'keysReady' })),
    hears(nodeFacts.revocations, () => ({ type: 'revocations' })),
  ],
  effects: ({ bus, facts, log }) => ({
    // A renewal can overtake the revocation of its session, in which case the new token must be revoked too.
    revokeRenewals: (sessions) => {
      const revokedIds = new Set(facts.get(nodeFacts.revocations)?.matIds);
      for (const { matId, recentMatIds } of Object.values(sessions))
        if (!revokedIds.has(matId) && recentMatIds.some((id) => revokedIds.has(id)))
          askNode(bus, 'revoke_mat_token', { matId }).catch(({ code }) => log.warn('revoke_failed', { matId, code }));
    },
  }),
  serves: ({ answer }, { bus, log, random, self }) => {
    // NATS authenticates the sender's name, so this map holds at most one challenge per member.
    const challenges = new Map<string, { pseudonym: string; nonce: string }>();
    return [
      answer(challenge, ({ value }, { from, payload: { pseudonym } }) => {
        if (value !== 'serving') throw new IsochronError('NOT_READY', 503, 'this validator has no keys yet');
        const nonce = Buffer.from(random.bytes(16)).toString('hex');
        challenges.set(from, { pseudonym, nonce });
        return { validator: bus.node, nonce };
      }),
      answer(admit, async (_snapshot, { from, payload: { proof, recentMatIds } }) => {
        const openChallenge = challenges.get(from);
        if (openChallenge === undefined) throw new IsochronError('NO_CHALLENGE', 409, 'request a challenge first');
        challenges.delete(from); // Each nonce allows one attempt, so a proof cannot be replayed.
        const { pseudonym, nonce } = openChallenge;
        const keys = await askNode(bus, 'get_key_material', { pseudonym });
        if (!timingSafeEqual(computeProof(keys.sessionKey, bus.node, nonce), Buffer.from(proof, 'hex')))
          throw new IsochronError('BAD_PROOF', 403, 'the proof does not match this pseudonym');
        const { token, mat } = await askNode(bus, 'issue_mat_token', keys);
        log.info('device_admitted', { pseudonym, epoch: keys.epoch });
        self.send({ type: 'admitted', sessions: { [from]: { matId: mat.matId, recentMatIds } } });
        return { token, matId: mat.matId, ttlMs: mat.ttlMs };
      }),
    ];
  },
});
