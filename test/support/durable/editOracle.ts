/**
 * Stores a generated machine in the middle of a run, edits it, and deploys the edit. Either `check` reports the actor,
 * the runtime refuses it and a rollback resumes it from an untouched record, or it continues exactly like plain XState.
 */
import { expect } from 'vitest';
import type { AnyMachineSnapshot } from 'xstate';
import type { Store } from '../../../index.ts';
import { stateNodesOf } from '../../../runtime/core/definition/machineNames.ts';
import { activeStatesOf } from '../../../runtime/core/machine/xstatePrivate.ts';
import { machinesWithin } from '../../../runtime/core/state/actorSources.ts';
import { checkStoredActors } from '../../../runtime/durable/admin/checkStored.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { readLocalItems } from '../../../storage/embedded/storedItems.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
import {
  applyEdit,
  type Edit,
  type EditSite,
  edits,
  listEditSites,
  makeRealistic,
  withGeneratedIds,
  withSwitchableDelays,
} from './machineEdits.ts';
import { randomMachine, tickMs } from './randomMachines.ts';
import {
  comparable,
  isochronRunner,
  kindOf,
  phaseMs,
  plainRunner,
  type Release,
  type Runner,
  type Step,
  stepsOf,
  takeStep,
} from './xstateOracle.ts';

export interface EditResult {
  readonly edit: string;
  readonly outcome: 'continued' | 'migrated' | 'reported';
  /** Whether the actor was in the edited state. */
  readonly wasAffected: boolean;
}

/** The effects name each state and transition, whereas state values and event types change with an edit. */
const observe = async (runner: Runner, step: Step) => {
  const { work, effects } = runner.outside;
  await takeStep(runner, step);
  const { status, context } = await runner.view();
  const { log, last } = context as Readonly<Record<string, unknown>>;
  const running = status === 'active' ? [...work.keys()].sort() : [];
  return { status, effects: effects.splice(0), running, context: comparable({ log, last }) };
};

const activeStateIds = (snapshot: AnyMachineSnapshot): readonly string[] => {
  if (snapshot.status !== 'active' || snapshot.machine === undefined) return [];
  const children = Object.values<AnyMachineSnapshot['children'][string]>(snapshot.children);
  return [
    ...activeStatesOf(snapshot).map(({ id }) => id),
    ...children.flatMap((child) => activeStateIds(child.getSnapshot())),
  ];
};

/** Most edits concern an active state, because the others rarely matter. */
const chooseEdit = (seed: number, activeIds: readonly string[]) => {
  const random = createSeededRandom(seed + 2);
  const pick = <T>(choices: readonly T[]): T => choices[Math.floor(random.fraction() * choices.length)] as T;
  const allSites: EditSite[] = [];
  randomMachine(seed, { work: new Map(), effects: [] }, (draft) => {
    makeRealistic(draft);
    allSites.push(...listEditSites(draft));
  });
  const sites = random.fraction() < 0.85 ? allSites.filter(({ name }) => activeIds.includes(name)) : allSites;
  const sitesFor = ({ appliesTo = () => true, needsActiveState }: Edit) =>
    sites.filter((site) => appliesTo(site) && (!needsActiveState || activeIds.includes(site.name)));
  const [name, edit] = pick(Object.entries(edits).filter(([, candidate]) => sitesFor(candidate).length > 0));
  return { name, edit, site: pick(sitesFor(edit)) };
};

const buildRelease = (edit: Edit = {}, site?: EditSite): Release => ({
  durable: { unreadable: 'refuse', ...(site && edit.durable?.(site)) },
  every: edit.every,
  revise: (draft) => {
    makeRealistic(draft);
    const edited = listEditSites(draft).find(({ name }) => name === site?.name);
    if (edited !== undefined) applyEdit(edit, edited);
    withGeneratedIds(draft);
  },
});

const readRecords = (store: Store) =>
  [...store.keys('actor.'), ...store.keys('keyed')].map((key) => [key, store.get(key)]);

/** Returns undefined if the machine finishes or fails before the edit. */
const compareAcrossEdit = async (seed: number): Promise<EditResult | undefined> => {
  const deployed = new Map<string, Edit>();
  const plain = plainRunner(seed, (draft) => {
    makeRealistic(draft);
    withSwitchableDelays(draft, (name) => deployed.get(name));
  });
  if (plain.failsToStart) return undefined;
  const store = createMemoryStore();
  const { runner, stop, deploy, definitionOf } = await isochronRunner(seed, kindOf(seed), store, buildRelease());
  const compare = async (steps: readonly Step[], label: string): Promise<boolean> => {
    for (const step of steps) {
      const expected = await observe(plain, step);
      if (expected.status === 'error') return false;
      expect(await observe(runner, step), `${label}, ${JSON.stringify(step)}`).toStrictEqual(expected);
      if (expected.status === 'done') return false;
    }
    return true;
  };
  const steps = stepsOf(seed);
  const isActive = await compare([{ type: 'up' }, ...steps.slice(0, seed % 7)], `seed ${seed}`);
  await stop();
  if (!isActive) return undefined;

  const snapshot = (await plain.view()) as AnyMachineSnapshot;
  const { name, edit, site } = chooseEdit(seed, activeStateIds(snapshot));
  const wasAffected = activeStateIds(snapshot).includes(site.name);
  const release = buildRelease(edit, site);
  const before = readRecords(store);
  const [checked] = (await checkStoredActors([definitionOf(release)], readLocalItems(store))).checked;
  const stuckReason = checked?.stuck[0]?.why;
  const label = `seed ${seed}, ${kindOf(seed)}, ${name} in ${site.name}: ${stuckReason ?? 'check passes'}`;
  // A state without an outline cannot show that a missing child or timer was started and has ended.
  const warnings = checked?.warnings?.filter(
    ({ why }) => !(name.endsWith('0.5') && why.includes('an entry action of')),
  );
  expect([checked?.total, warnings ?? []], label).toEqual([1, []]);
  if (edit.expected === 'continues') expect(stuckReason, label).toBeUndefined();
  if (edit.expected === 'reported' && wasAffected) expect(stuckReason, label).toBeDefined();

  // The runtime would resume this actor, so the failed check has to prevent the deployment.
  const isWithheld = stuckReason !== undefined && edit.failsOnlyCheck === true;
  const refusal = await deploy(isWithheld ? buildRelease() : release);
  await plain.advance(2 * phaseMs);
  expect(refusal, label).toEqual(isWithheld ? undefined : stuckReason && expect.stringMatching(/its state: /));
  if (stuckReason === undefined) {
    deployed.set(site.name, edit);
    const states = machinesWithin(snapshot.machine).flatMap(({ root }) => stateNodesOf(root));
    edit.invokes?.(states.find(({ id }) => id === site.name)?.invoke ?? []);
  } else if (!isWithheld) expect(readRecords(store), label).toEqual(before);
  // This is either the rollback, or a restart from the state that the edited machine has carried over.
  await stop();
  expect(await deploy(stuckReason === undefined ? release : buildRelease()), label).toBeUndefined();
  await plain.advance(3 * phaseMs);
  await compare([...steps.slice(7), ...finalSteps], label);
  await stop();
  const passed = release.durable?.migrate === undefined || edit.apply === undefined ? 'continued' : 'migrated';
  return { edit: name, outcome: stuckReason === undefined ? passed : 'reported', wasAffected };
};

/** These steps wait longer than every timer that was pending at the edit. */
const finalSteps: readonly Step[] = [0, 1, 2].flatMap((work) => [{ work, fails: false }, { waitMs: tickMs }]);

/** Tries seeds from `first` on, until `count` of them have reached their edit. */
export const compareEdits = async (first: number, count: number): Promise<readonly EditResult[]> => {
  const results: EditResult[] = [];
  for (let seed = first; results.length < count; seed++) {
    const result = await compareAcrossEdit(seed);
    if (result !== undefined) results.push(result);
  }
  return results;
};
