/** The device's actor. It obtains a token, renews it before it expires, and presents it to the gate. */
import { activity, ask, defineActor, every, hears, task } from 'isochron';
import { askNode, nodeFacts } from 'isochron/node';
import { assign, setup } from 'xstate';
import { admit, challenge, computeProof } from './protocol.mts';

type Admission = { matId: string; ttlMs: number };

const machine = setup({
  types: {
    context: {} as { recentMatIds: string[]; ttlMs: number },
    events: {} as { type: 'keysChanged' } | { type: 'logIn' } | { type: 'revocations'; matIds: readonly string[] },
  },
  actors: { authenticate: task<Admission, string[]>(), visitGate: activity() },
  actions: {
    // Earlier IDs are retained, because a revocation can arrive just after a renewal.
    saveAdmission: assign(({ context }, { matId, ttlMs }: Admission) => ({
      recentMatIds: [...context.recentMatIds.slice(-7), matId],
      ttlMs,
    })),
    clearAdmissions: assign({ recentMatIds: [] }),
  },
  guards: {
    isOwnToken: ({ context, event }) =>
      event.type === 'revocations' && context.recentMatIds.some((matId) => event.matIds.includes(matId)),
  },
  delays: { renewal: ({ context }) => context.ttlMs / 4, retry: 250 },
}).createMachine({
  context: { recentMatIds: [], ttlMs: 0 },
  invoke: { src: 'visitGate' },
  initial: 'active',
  states: {
    active: {
      on: { revocations: { guard: 'isOwnToken', target: 'revoked' } },
      initial: 'authenticating',
      states: {
        authenticating: {
          invoke: {
            src: 'authenticate',
            input: ({ context }) => context.recentMatIds,
            onDone: { target: 'admitted', actions: { type: 'saveAdmission', params: ({ event }) => event.output } },
            onError: 'retrying',
          },
        },
        admitted: { on: { keysChanged: 'authenticating' }, after: { renewal: 'authenticating' } },
        retrying: { after: { retry: 'authenticating' } },
      },
    },
    revoked: { on: { logIn: { target: 'active', actions: 'clearAdmissions' } } },
  },
});

export const session = defineActor({
  name: 'session',
  machine,
  operable: ['logIn'],
  hears: () => [
    hears(nodeFacts.keys, () => ({ type: 'keysChanged' })),
    hears(nodeFacts.revocations, ({ matIds }) => ({ type: 'revocations', matIds })),
  ],
  effects: ({ bus, clock, facts, log }) => {
    // The token is a secret, so it stays out of the context, which the web UI shows.
    let token: string | undefined;
    return {
      authenticate: async (recentMatIds, signal) => {
        const pseudonym = facts.get(nodeFacts.keys)?.pseudonym;
        if (pseudonym === undefined) throw new Error('this device has no keys yet');
        const { sessionKey } = await askNode(bus, 'get_key_material', { pseudonym });
        const { validator, nonce } = await ask(bus, challenge, { pseudonym }, { to: 'any', timeoutMs: 1_000, signal });
        const proof = computeProof(sessionKey, validator, nonce).toString('hex');
        const reply = await ask(bus, admit, { proof, recentMatIds }, { to: validator, timeoutMs: 2_000, signal });
        token = reply.token;
        return { matId: reply.matId, ttlMs: reply.ttlMs };
      },
      visitGate: (_input, signal) => {
        const gateUrl = process.env.GATE_URL;
        const visit = (): void => {
          if (gateUrl === undefined || token === undefined) return;
          const request = { method: 'HEAD', headers: { authorization: `Bearer ${token}` } };
          fetch(gateUrl, request).catch((error) => log.debug('gate_unreachable', { error: String(error) }));
        };
        every(clock, 250, visit, signal);
      },
    };
  },
});
