/** Runs a scenario with tiny limits, and checks the rule of conservation. */
import type { AnyEventObject } from 'xstate';
import { deferredEventLimits } from '../../../../../runtime/core/instance/deferredEvents.ts';
import { emittedEventLimits } from '../../../../../runtime/durable/activation/emittedEvents.ts';
import { requestLimits } from '../../../../../runtime/durable/activation/requests/limits.ts';
import { deadLetterLimits } from '../../../../../storage/actorStorage.ts';
import type { StorageKind } from '../../deployment.ts';
import { createTestbed } from '../testbed.ts';
import { createApplication, type Ledger, receiverKey, workMs } from './application.ts';
import { type Call, findViolations, type Run } from './conservation.ts';
import type { Action, EventPlan, Scenario, Target } from './scenario.ts';

/** The limit of a record stays as it is, because it also selects the stored format. Large events reach it. */
const tinyLimits = new Map<object, object>([
  [requestLimits, { rows: 2, replyBytes: 8, ids: 12 }],
  [deadLetterLimits, { count: 4, countPerActor: 3 }],
  [emittedEventLimits, { count: 2, bytes: 100 }],
  [deferredEventLimits, { count: 4 }],
]);
const targets = ['a', 'b', receiverKey, 'singleton'] as const;
/** It outlasts the longest pause before a waiting dead letter or outbox event is offered again. */
const retryPauseMs = 70_000;
const dayMs = 86_400_000;

const runWithTinyLimits = async (kind: StorageKind, scenario: Scenario): Promise<readonly string[]> => {
  const { clock, settle, stamp, recorder, latenessMs, start } = createTestbed(kind, scenario);
  const { violations, doneByMs, isDisturbed } = recorder;
  const calls: Call[] = [];
  const { account, till, children } = createApplication(scenario, (n, bornOf) => {
    const call = calls[n] as Call;
    if (call.failedIn === undefined) call.failedIn = bornOf;
  });
  const { system, injectFault, stop } = await start(children);
  const refOf = (to: Target) => (to === 'singleton' ? system.actor(till) : system.actor(account, to));
  const queueOf = (to: Target) => system.deadLettersOf(to === 'singleton' ? till : account);

  const lives = new Map<string, Run['lives'][number]>();
  const noteLife = (of: Target, { bornOf, applied }: Ledger): void => {
    const name = `${of} ${bornOf}`;
    if (applied.length > (lives.get(name)?.applied.length ?? 0)) lives.set(name, { of, bornOf, applied, padding: '' });
  };
  const shownActors = new Set<Target>();
  for (const to of targets) {
    const onView = ({ context }: { context: Ledger }): void => {
      shownActors.add(to);
      noteLife(to, context);
      throw new Error('a bug in the subscriber');
    };
    refOf(to).subscribe(onView, () => shownActors.delete(to));
    refOf(to).on('added', async ({ n }: AnyEventObject) => {
      (calls[n] as Call).heardCount++;
      throw new Error('a bug in the listener');
    });
  }

  /** What has begun, and has to end by the end of the run. */
  const unfinished = new Set<string>();
  const track = async (name: string, work: () => Promise<unknown>): Promise<void> => {
    unfinished.add(name);
    await work().catch((error) => error.code ?? violations.push(`${name} threw ${error}`));
    unfinished.delete(name);
  };
  const attempt = (call: Call, deliver: () => Promise<Call['outcomes'][number]>): Promise<void> =>
    track(`the attempt ${stamp()} at event ${call.n}`, async () => {
      const index = call.outcomes.push('unknown') - 1;
      call.endMs = Number.POSITIVE_INFINITY;
      const outcomeOfError = (error: { code?: string }) => {
        if (error.code === 'REPLY_EXPIRED') return 'handled';
        return error.code === 'SEND_FAILED' ? 'failed' : Promise.reject(error);
      };
      try {
        call.outcomes[index] = await deliver().catch(outcomeOfError);
      } finally {
        call.endMs = stamp();
      }
    });

  const retries: { readonly call: Call; readonly retry: () => Promise<void> }[] = [];
  const deliver = (how: 'send' | 'id' | 'until', to: Target, { paddingBytes = 0, ...plan }: EventPlan) => {
    const n = calls.length;
    const call: Call = {
      n,
      to,
      type: plan.type,
      startMs: stamp(),
      endMs: 0,
      outcomes: [],
      heardCount: 0,
      waits: how === 'until',
    };
    const event = { ...plan, n, padding: ' '.repeat(paddingBytes), isBroken: plan.type === 'credit' };
    const ref = refOf(to);
    calls.push(call);
    if (how === 'send') return attempt(call, async () => ((await ref.send(event)) ? 'handled' : 'refused'));
    if (how === 'until')
      return attempt(call, async () => {
        const { outcome, view } = await ref.request(event, { until: 'done', withinMs: dayMs });
        if (outcome === 'handled' && !view.context.applied.includes(n))
          violations.push(`the request ${n} got the result of another life`);
        return outcome;
      });
    const retry = () => attempt(call, async () => (await ref.request(event, { id: String(n) })).outcome);
    retries.push({ call, retry });
    return retry();
  };

  const deletions: Run['deletions'][number][] = [];
  const forget = (of: Target): Promise<void> => {
    const deletion = { of, startMs: recorder.staleMs, endMs: Number.POSITIVE_INFINITY };
    deletions.push(deletion);
    return track(`the deletion ${stamp()}`, async () => {
      await system.forget(account, of);
      deletion.endMs = stamp();
    });
  };
  const numberOf = (event: AnyEventObject): number => event.n ?? event.output?.n;
  const mend = (event: AnyEventObject): AnyEventObject => {
    Object.assign(calls[numberOf(event)] ?? {}, { wasResent: true });
    return event.isBroken ? { ...event, isBroken: false } : event;
  };

  const act = (action: Action): unknown => {
    switch (action.type) {
      case 'send':
      case 'id':
      case 'until':
        return Array.from({ length: action.count }, () => deliver(action.type, action.to, action.event));
      case 'retry': {
        const youngRetries = retries.filter(({ call }) => stamp() - call.startMs < requestLimits.ageMinMs / 2);
        return youngRetries.slice(0, 3).map(({ retry }) => retry());
      }
      case 'forget':
        return forget(action.to);
      case 'resend':
        return track(`the resend ${stamp()}`, async () => queueOf(action.to).resendAll({ mend }));
      default:
        return injectFault(action);
    }
  };

  const letters = new Set<number>();
  /** Notes and removes the dead letters, which makes space for those that wait. Returns whether there were any. */
  const takeLetters = async (): Promise<boolean> => {
    let count = 0;
    for (const queue of [queueOf('a'), queueOf('singleton')])
      for (const { event, number } of (await queue.list()).letters) {
        letters.add(numberOf(event));
        count += Number(await queue.remove(number));
      }
    return count > 0;
  };
  /** Lets every pending event take effect or become a dead letter. */
  const finishPendingWork = async (): Promise<void> => {
    await clock.advance(Math.ceil(doneByMs(clock.elapsed() + workMs) - clock.elapsed()));
    await settle(takeLetters());
    for (const event of [{ type: 'start' }, { type: 'release' }] as const)
      await settle(Promise.all(targets.map((to) => deliver('send', to, event))));
    do await clock.advance(retryPauseMs);
    while (await settle(takeLetters()));
  };

  for (const { thenMs, ...action } of scenario.steps) {
    act(action);
    if (thenMs > 0) await clock.advance(thenMs);
  }
  await finishPendingWork();
  for (const to of targets) noteLife(to, (await settle(refOf(to).snapshot())).context);
  // These deletions excuse nothing, and end the remaining waits.
  await settle(Promise.all([system.forget(account, 'a'), system.forget(account, 'b')]));
  await clock.advance(latenessMs);
  for (const name of unfinished) violations.push(`${name} has not ended`);
  if (shownActors.has('a') || shownActors.has('b')) violations.push('a subscriber still shows a deleted actor');
  const differences = findViolations({ calls, lives: [...lives.values()], letters, deletions, isDisturbed });
  await stop();
  return [...violations, ...differences];
};

/** Returns a description of each way in which the run has broken the rule. */
export const runScenarioAtLimits = async (kind: StorageKind, scenario: Scenario): Promise<readonly string[]> => {
  const originals = new Map([...tinyLimits.keys()].map((limits) => [limits, { ...limits }]));
  for (const [limits, values] of tinyLimits) Object.assign(limits, values);
  try {
    return await runWithTinyLimits(kind, scenario);
  } finally {
    for (const [limits, values] of originals) Object.assign(limits, values);
  }
};
