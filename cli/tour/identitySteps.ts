/** Tour steps for keys and admission tokens. */
import type { Scene, TourStep } from './scene.ts';
import { tourDevice, tourValidators } from './tourCluster.ts';
import { type DescribeTransition, describeLeafChange } from './transitions.ts';

/**
 * The states in which a key rotation can begin. A device with a radio starts in `firstAgreement`, and enters `deriving`
 * only if that agreement fails.
 */
const rotationStates = ['firstAgreement', 'deriving'];

const keyRotationStep: TourStep = {
  actor: 'keyRotation',
  title: 'Key rotation',
  summary: 'In every epoch, the device and the leader derive the same new keys without sending them.',
  run: async (scene) => {
    await scene.waitForLeader();
    const actor = await scene.watch(`${tourDevice}/keyRotation`);
    await actor.expect(
      'the start of a key derivation',
      ({ event, toLeaf }) => event !== undefined && rotationStates.includes(toLeaf),
      (transition) => (rotationStates.includes(transition.toLeaf) ? describeLeafChange(transition) : undefined),
    );
    const { context } = await actor.expect('new keys', ({ tags }) => tags.includes('current'), describeLeafChange);
    return `${tourDevice} has new keys for epoch ${context.epoch}.`;
  },
};

const samplerStep: TourStep = {
  actor: 'sampler',
  title: 'Keys from the radio channel',
  summary:
    'The samplers at both ends of a link measure their radio channel (simulated here), extract matching bits from it, and mix them into the keys.',
  run: async (scene) => {
    await scene.waitForLeader();
    const radio = await scene.watch(`${tourDevice}/sampler`);
    const keys = await scene.watchQuietly([`${tourDevice}/keyRotation`]);
    await radio.expect(
      'a measured window',
      ({ fromLeaf, toLeaf }) => fromLeaf === 'estimating' && toLeaf === 'armed',
      describeLeafChange,
    );
    const { context } = await keys.expect(
      'keys that depend on the measured channel',
      ({ event, context }) => event !== undefined && context.channel === 'sampler',
      describeLeafChange,
    );
    return `The keys of ${tourDevice} for epoch ${context.epoch} depend on the measured channel.`;
  },
};

const grantToken = async (scene: Scene): Promise<string> => {
  const { token } = await scene.run(['mat', 'grant', tourDevice], {
    assign: { variable: 'TOKEN', field: 'token' },
  });
  return String(token);
};

/**
 * Verifies a token until it gets the expected result. Retries are needed because a validator with a stale revocation
 * list rejects every token.
 */
const expectVerdict = async (scene: Scene, token: string, expectedReason: string): Promise<void> => {
  const { reason } = await scene.run(['mat', 'verify', token], { until: ({ reason }) => reason === expectedReason });
  scene.showReply(String(reason));
};

const tokenStep: TourStep = {
  actor: 'mat',
  title: 'Admission tokens',
  summary:
    'Three of the four validators jointly sign an admission token (MAT) for the device. The token is accepted until an operator revokes it.',
  run: async (scene) => {
    await scene.waitForLeader();
    const actors = await scene.watchQuietly(tourValidators.map((name) => `${name}/mat`));
    const token = await grantToken(scene);
    const { id } = await actors.expect('a signing round', ({ to }) => to === 'signing');
    await actors.expect(
      'the end of the signing round',
      (transition) => transition.id === id && transition.to !== 'signing',
    );
    await expectVerdict(scene, token, 'ok');
    await scene.run(['mat', 'revoke', token]);
    await expectVerdict(scene, token, 'revoked');
    return 'The token was accepted before its revocation and rejected afterwards.';
  },
};

const gossipStep: TourStep = {
  actor: 'gossip',
  title: 'Gossip',
  summary: 'One validator revokes another token, and gossip spreads the revocation to the other three.',
  run: async (scene) => {
    await scene.waitForLeader();
    const token = await grantToken(scene);
    const actors = await scene.watchQuietly(tourValidators.map((name) => `${name}/gossip`));
    await scene.run(['mat', 'revoke', token]);
    const notifiedActorIds = new Set<string>();
    const describeFirstRevocation: DescribeTransition = ({ id, event }) =>
      event?.type === 'revocations.received' && !notifiedActorIds.has(id) ? event.type : undefined;
    while (notifiedActorIds.size < tourValidators.length - 1) {
      const expectation = 'the revocation reaching every validator';
      const { id } = await actors.expect(
        expectation,
        (transition) => describeFirstRevocation(transition) !== undefined,
        describeFirstRevocation,
      );
      notifiedActorIds.add(id);
    }
    for (const name of tourValidators)
      await scene.poll(`${name} rejecting the token`, async () => {
        const { reason } = await scene.ask(name, 'mat.verify', { token });
        return reason === 'revoked';
      });
    return `All ${tourValidators.length} validators reject the token.`;
  },
};

export const identitySteps = [keyRotationStep, samplerStep, tokenStep, gossipStep];
