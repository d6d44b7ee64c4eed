/** Runs a scenario in virtual time, on SQLite or the simulated broker. */
import type { StorageKind } from '../deployment.ts';
import { createApplication } from './application.ts';
import { jobMs, keepMs, ringMs, textOf, type View } from './model.ts';
import type { Entry } from './recorder.ts';
import type { AccountEvent, Action, ActorName, Scenario } from './scenario.ts';
import { actorNames, jobIds, keys, longestDelayMs } from './scenario.ts';
import { createTestbed } from './testbed.ts';

const jobStateOf = ({ state }: { state: string }) => (['waiting', 'running'].includes(state) ? 'working' : state);

/** Returns a description of each way in which the run differs from the model. */
export const runScenario = async (kind: StorageKind, scenario: Scenario): Promise<readonly string[]> => {
  const { clock, stamp, recorder, latenessMs, start } = createTestbed(kind, scenario);
  const originMs = clock.now();
  const { steps } = scenario;
  const { faults, violations, doneByMs } = recorder;
  const { account, till, mail, callPool, children } = createApplication(clock, scenario, {
    onRun: (id, input) => recorder.note(id, { type: 'run', input, mayRepeat: faults.length > 0 }),
    onFact: (result) => recorder.note('singleton', { type: 'fact' }, { result, startMs: 0, sender: 'facts' }),
  });
  const { system, operator, injectFault, stop } = await start(children);
  const pool = system.pool(mail);
  const refs = { a: system.actor(account, 'a'), b: system.actor(account, 'b'), singleton: system.actor(till) };

  const listeners = new Map<ActorName, { last: string | null; version?: unknown; unsubscribe: () => void }>();
  const subscribe = (name: ActorName): void => {
    listeners.get(name)?.unsubscribe();
    const sender = `listener ${recorder.note(name, { type: 'subscribe' }).startMs}`;
    const onView = (view: View & { readonly version?: number }): void => {
      const [result, { last, version } = {}] = [textOf(view), listeners.get(name)];
      if (result === last && version !== undefined && version === view.version)
        violations.push(`the listener of ${name} received a state twice: ${result}`);
      listeners.set(name, { last: result, version: view.version, unsubscribe });
      recorder.note(name, { type: 'heard' }, { result, startMs: 0, sender });
    };
    const unsubscribe = refs[name].subscribe(onView, () => listeners.set(name, { last: null, unsubscribe }));
    listeners.set(name, { last: null, unsubscribe });
  };

  /** Records an event, and the job calls that it sends through the outbox if it is handled. */
  const deliver = (to: ActorName, event: AccountEvent, run: () => Promise<unknown>, id?: string, follows?: Entry) => {
    const { entry, ended } = recorder.perform(to, { type: 'event', event, id }, run, { sender: 'caller', follows });
    const jobCalls = event.type === 'order' && !event.fails ? event.calls : [];
    const outbox = jobCalls.map((call) => recorder.note(call.id, call, { sender: to, isDelayed: true }));
    void ended.then(() => {
      const { result, endMs, isOptional } = entry;
      const isVoid = entry.isVoid || (result !== undefined && result !== 'handled');
      for (const call of outbox) Object.assign(call, { endMs, isOptional, isVoid });
    });
    return entry;
  };
  const send = (to: ActorName, event: AccountEvent, follows?: Entry): Entry =>
    deliver(to, event, async () => ((await refs[to].send(event)) ? 'handled' : 'refused'), undefined, follows);
  const request = async (to: ActorName, event: AccountEvent, id: string | undefined) => {
    // A repeated request may return the state that its first attempt produced.
    const startMs = id === undefined ? stamp() : 0;
    const result = await refs[to].request(event, id === undefined ? {} : { id });
    if ('view' in result && result.view)
      recorder.note(to, { type: 'snapshot' }, { result: textOf(result.view), startMs });
    if (result.outcome === 'failed') return result.reason === 'crashed' ? 'failed' : undefined;
    return result.outcome === 'unknown' ? undefined : result.outcome;
  };

  const act = (action: Action): unknown => {
    switch (action.type) {
      case 'send':
        return send(action.to, action.event);
      case 'request': {
        const id = action.hasId ? JSON.stringify(action.event) : undefined;
        return deliver(action.to, action.event, () => request(action.to, action.event, id), id);
      }
      case 'burst': {
        const event = { type: 'add', amount: 1, note: ' '.repeat(action.noteBytes) } as const;
        let previous: Entry | undefined;
        for (let count = 0; count < action.count; count++) previous = send(action.to, event, previous);
        return previous;
      }
      case 'forget':
        return recorder.performInSteps(action.to, [{ type: 'beginForget' }, { type: 'forget' }], () =>
          system.forget(account, action.to),
        );
      case 'snapshot':
        return recorder.perform(action.to, { type: 'snapshot' }, () => refs[action.to].snapshot().then(textOf));
      case 'subscribe':
        return subscribe(action.to);
      case 'submit':
      case 'cancel':
        return recorder.perform(action.id, action, async () => {
          const result = await callPool(pool, action);
          return typeof result === 'boolean' ? result : jobStateOf(result);
        });
      case 'statusOf':
        return recorder.perform(action.id, { type: 'statusOf' }, async () =>
          jobStateOf(await pool.statusOf(action.id)),
        );
      case 'forgetJob': {
        const { id } = action;
        const parts = [{ type: 'cancel', id }, { type: 'forget' }, { type: 'forgetLetters' }] as const;
        return recorder.performInSteps(id, parts, async () => pool.forget(id));
      }
      default:
        return injectFault(action);
    }
  };

  const listNewest = async () => {
    const { actors } = await system.keys(account, { order: 'newest' });
    if (actors.some(({ atMs = 0 }, index) => atMs > (actors[index - 1]?.atMs ?? atMs)))
      violations.push(`the newest actor is not first in ${JSON.stringify(actors)}`);
    return actors;
  };
  const readHistory = async (key: string) =>
    (await system.history(account, key, { limit: 1_000 })).flatMap(({ event, snapshot }) => {
      const type = event?.type.replace(/^xstate\.after.*/, 'ring') ?? 'start';
      return snapshot.cut ? [] : `${type}: ${textOf(snapshot as View)}`;
    });

  /** Makes the reads that activate nothing, and so cannot hide a missed wake-up. */
  const observe = (): void => {
    for (const [name, { last }] of listeners)
      recorder.note(name, { type: 'lastHeard' }, { result: last, startMs: recorder.staleMs });
    const shown = system.tree().children?.find(({ id }) => id === 'one/till')?.state ?? '';
    const [value] = /\b(open|armed)\b/.exec(shown) ?? [];
    if (value !== undefined) recorder.note('singleton', { type: 'tree' }, { result: value, startMs: recorder.staleMs });
    const inspect = async () => textOf((await operator.ask('one', 'actor.snapshot', { id: 'one/till' })) as View);
    recorder.perform('singleton', { type: 'inspector' }, inspect);
    const startMs = stamp();
    const [actors, jobs] = [listNewest(), (async () => (await system.keys(mail)).actors)()];
    for (const key of keys) {
      const peek = () => system.peek(account, key).then((view) => (view === undefined ? null : textOf(view)));
      const findListed = async () => {
        const { value, atMs = 0 } = (await actors).find((actor) => actor.key === key) ?? {};
        return value === undefined ? null : { value, atMs: atMs - originMs };
      };
      recorder.perform(key, { type: 'peek' }, peek);
      recorder.perform(key, { type: 'history' }, () => readHistory(key));
      recorder.perform(key, { type: 'keys' }, findListed, { startMs });
    }
    for (const id of jobIds) {
      const findListed = async () => (await jobs).find(({ key }) => key === id)?.value ?? 'unknown';
      recorder.perform(id, { type: 'keys' }, findListed, { startMs });
    }
  };

  for (const name of actorNames) subscribe(name);
  await clock.advance(1_000 - (clock.elapsed() % 1_000));
  for (const { thenMs, observes, ...action } of steps) {
    act(action);
    if (thenMs > 0) await clock.advance(thenMs);
    if (observes) observe();
  }
  // By the last reads, every timer, job and expiry has had its time.
  const dueMs = doneByMs(clock.elapsed()) + Math.max(ringMs, longestDelayMs(steps)) + jobMs;
  await clock.advanceTo(originMs + Math.ceil(doneByMs(doneByMs(dueMs) + keepMs)) + 10);
  observe();
  await clock.advance(latenessMs);
  const differences = recorder.check();
  await stop();
  return differences;
};
