/**
 * Finds out which `after` or `invoke` of an edited machine each stored timer and invoked child belongs to. Like a
 * structural diff, it applies rules from the most reliable to the least, and accepts only one-to-one matches.
 *
 * Every rule needs something that the stored work and the declaration have in common. Being the only timer or invoke of
 * a state is not enough, because a replacement looks the same.
 *
 * *Work* means a timer or a child, and a *declaration* is an `after` or `invoke` of an active state. Stored work has an
 * *origin*: its state's path, and signatures (short checksums) of its delay or logic and of its transitions.
 */
import { afterEventPrefix } from '../machine/xstatePrivate.ts';
import { isInlineSource } from '../state/actorSources.ts';
import { type Declaration, parseOrigin } from './declarations.ts';
import { inlineFunctionMarker, inlineFunctionSignature, inlineMachineMarker, signatureOf } from './signature.ts';
import type { StateResolver } from './stateNames.ts';

export interface StoredTimerOrChild {
  readonly id: string;
  /** The name of a child's logic. */
  readonly source?: string | undefined;
  /**
   * Identifies the work's declaration. Absent if release 0.5 or earlier stored the work, or if a migration assigned its
   * id.
   */
  readonly origin?: string | undefined;
  /** Whether the machine is still waiting for this timer or child. */
  readonly isPending: boolean;
}

interface Candidate {
  readonly work: StoredTimerOrChild;
  readonly kind: Declaration['kind'];
  /** The current path of the state that started this timer or child, if that state still exists. */
  readonly path: string | undefined;
  /** The signature of the delay or the logic. */
  readonly name: string;
  /** The signature of the transitions. Absent if the work has no origin. */
  readonly handlers?: string;
}

type PairingRule = (stored: Candidate, declared: Declaration) => boolean;

/** XState's id for an invoke that has none is `<index>.<state id>`. */
const generatedIdPattern = /^(\d+)\.(.+)$/s;

/** Returns the signatures that an inline function had before the targets of its transitions were renamed. */
const formerSignaturesOf = ({ inlineFunction }: Declaration, resolver: StateResolver): readonly string[] => {
  if (inlineFunction === undefined) return [];
  const keyLists = inlineFunction.targets.reduce<readonly (readonly string[])[]>(
    (lists, target) => lists.flatMap((keys) => resolver.keysOf(target).map((key) => [...keys, key])),
    [[]],
  );
  return keyLists.slice(1).map((keys) => inlineFunctionSignature(inlineFunction.isTask, keys));
};

/** Prepares stored work for pairing. Returns undefined for a spawned child, which has no declaration. */
const toCandidate = (
  work: StoredTimerOrChild,
  declared: readonly Declaration[],
  resolver: StateResolver,
): Candidate | undefined => {
  const { id, source = '', origin } = work;
  const kind = id.startsWith(afterEventPrefix) ? 'timer' : 'invoke';
  if (origin !== undefined) {
    const { name, handlers, path } = parseOrigin(origin);
    const renamed = declared.find((declaration) => formerSignaturesOf(declaration, resolver).includes(name));
    return { work, kind, name: renamed?.name ?? name, handlers, path: resolver.findByPath(path)?.path.join('.') };
  }
  const [delayOrIndex = '', ...stateId] = id.replace(afterEventPrefix, '').split('.');
  const isGenerated = kind === 'timer' || generatedIdPattern.test(id);
  const state = isGenerated ? resolver.findById(stateId.join('.')) : undefined;
  const path = declared.find((declaration) => declaration.id === id)?.path ?? state?.path.join('.');
  if (kind === 'timer') return { work, kind, path, name: signatureOf(delayOrIndex) };
  return path === undefined ? undefined : { work, kind, path, name: signatureOf(source) };
};

const positionOf = (id: string): string => generatedIdPattern.exec(id)?.[1] ?? id;

const sameId: PairingRule = ({ work }, { id }) => work.id === id;
const sameState: PairingRule = ({ kind, path }, declared) => kind === declared.kind && path === declared.path;
const sameName: PairingRule = ({ name }, declared) => name === declared.name;
const sameHandlers: PairingRule = ({ handlers }, declared) => handlers === declared.handlers;
const samePosition: PairingRule = ({ kind, name, work }, declared) =>
  kind === 'timer' ? name === declared.name : positionOf(work.id) === positionOf(declared.id);
const hasNoOrigin: PairingRule = ({ work }) => work.origin === undefined;
const isPending: PairingRule = ({ work }) => work.isPending;
const hasExplicitId: PairingRule = (_, { kind, id }) => kind === 'invoke' && !generatedIdPattern.test(id);
/**
 * Whether the name of the delay or the logic is what identifies the work. A numeric delay does not, because another
 * transition may now use the same number. Nor does the logic of an invoke that has, or had, an id of its own.
 */
const isIdentifiedByName: PairingRule = ({ work }, { kind, id, source }) =>
  kind === 'invoke' ? [work.id, id].every((name) => generatedIdPattern.test(name)) : Number.isNaN(Number(source));
const isStateMissing: PairingRule = ({ path }) => path === undefined;

/**
 * Forbids pairing a running child with differently named logic, which would receive an input or a snapshot not meant
 * for it.
 */
const isCompatible: PairingRule = ({ kind, work: { source, isPending } }, declared) =>
  kind === declared.kind &&
  (source === undefined || source === declared.source || !isPending || [source, declared.source].every(isInlineSource));

const mayBeSameInlineLogic: PairingRule = ({ name, work: { source } }, { inlineFunction }) => {
  if (source !== undefined && !isInlineSource(source)) return false;
  return name.startsWith(inlineMachineMarker) ? inlineFunction === undefined : !name.startsWith(inlineFunctionMarker);
};

/**
 * The signature of inline logic is not compared if it can differ for the same logic: a child machine may have gained a
 * state, and release 0.6 signed a function's source text.
 */
const isSameLogic: PairingRule = (stored, declared) =>
  stored.kind === 'timer' ||
  sameName(stored, declared) ||
  (isInlineSource(declared.source) && (hasExplicitId(stored, declared) || mayBeSameInlineLogic(stored, declared)));

/**
 * Maps each stored timer and invoked child to its `after` or `invoke`, or to undefined. Spawned children are left out.
 */
export const matchToDeclarations = (
  work: readonly StoredTimerOrChild[],
  declared: readonly Declaration[],
  resolver: StateResolver,
): ReadonlyMap<StoredTimerOrChild, Declaration | undefined> => {
  const candidates = work.flatMap((stored) => toCandidate(stored, declared, resolver) ?? []);
  const pairs = new Map<Candidate, Declaration>();
  const unpairedDeclarations = new Set(declared);
  const pairBy = (...rules: readonly PairingRule[]): void => {
    if (unpairedDeclarations.size === 0) return;
    const unpairedWork = candidates.filter((stored) => !pairs.has(stored));
    const matches: PairingRule = (stored, target) =>
      isCompatible(stored, target) && rules.every((rule) => rule(stored, target));
    const candidatePairs = unpairedWork.flatMap((stored) =>
      [...unpairedDeclarations].filter((target) => matches(stored, target)).map((target) => ({ stored, target })),
    );
    for (const { stored, target } of candidatePairs) {
      // Skip an ambiguous pair, in which the stored item or the declaration also has a different match.
      if (candidatePairs.some((rival) => (rival.stored === stored) !== (rival.target.id === target.id))) continue;
      pairs.set(stored, target);
      // Several states may declare the same id, but a machine has only one child for it.
      for (const declaration of unpairedDeclarations)
        if (declaration.id === target.id) unpairedDeclarations.delete(declaration);
    }
  };
  const storedSiblings = (target: Declaration) => candidates.filter((stored) => sameState(stored, target));
  const declaredSiblings = (stored: Candidate) => declared.filter((target) => sameState(stored, target));
  /** Whether each stored item of the state has a declaration at its position, and is not paired with another one. */
  const isLayoutUnchanged: PairingRule = (stored, target) =>
    storedSiblings(target).every((sibling) =>
      declaredSiblings(stored).some((rival) => samePosition(sibling, rival) && (pairs.get(sibling) ?? rival) === rival),
    );
  /** Returns the state's stored items (`before`) and declarations (`now`) that these rules cannot tell apart. */
  const findLookalikes = (stored: Candidate, target: Declaration, ...rules: readonly PairingRule[]) => ({
    before: storedSiblings(target).filter((sibling) => rules.every((rule) => rule(sibling, target))),
    now: declaredSiblings(stored).filter((rival) => rules.every((rule) => rule(stored, rival))),
  });
  /** Identical invokes differ only in their positions, which mean nothing once one of them has moved. */
  const areTwinsInPlace: PairingRule = (stored, target) => {
    const { before, now } = findLookalikes(stored, target, sameName, sameHandlers);
    return before.length === now.length && before.every((twin) => now.some((rival) => samePosition(twin, rival)));
  };
  /** Whether the transitions identify the work, because no other timer or invoke of its state has the same ones. */
  const hasDistinctHandlers: PairingRule = (stored, target) => {
    const { before, now } = findLookalikes(stored, target, sameHandlers);
    return target.hasNamedHandlers && before.length === 1 && now.length === 1;
  };
  /** An inserted invoke takes the position of the one after it. */
  const hasNoNewRival: PairingRule = (stored, target) => {
    const { before, now } = findLookalikes(stored, target, isCompatible, isSameLogic);
    const rivals = now.filter((rival) => unpairedDeclarations.has(rival));
    return stored.kind === 'timer' || rivals.length <= before.filter((sibling) => !pairs.has(sibling)).length;
  };

  pairBy(sameId, hasNoOrigin, isPending);
  pairBy(sameState, sameName, sameHandlers, samePosition, areTwinsInPlace);
  pairBy(sameId, hasExplicitId, isSameLogic);
  pairBy(sameState, sameName, sameHandlers);
  pairBy(sameState, sameName, isIdentifiedByName);
  pairBy(sameState, sameHandlers, hasDistinctHandlers);
  pairBy(sameState, samePosition, isSameLogic, isLayoutUnchanged, hasNoNewRival);
  // These rules cover a hand-written migration that renamed a state, but not the state's timers and invokes.
  pairBy(isStateMissing, sameName, sameHandlers, samePosition);
  pairBy(isStateMissing, sameName, samePosition);
  return new Map(candidates.map((stored) => [stored.work, pairs.get(stored)]));
};
