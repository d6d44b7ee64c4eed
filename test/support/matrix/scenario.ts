/** Runs one combination of the option matrix, and checks what docs/guarantees.md promises for its kind of actor. */

import { deepStrictEqual } from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';
import { inspect } from 'node:util';
import { expect } from 'vitest';
import { assign, createMachine } from 'xstate';
import { type ActorSystem, defineActor, type JobDefinition, keyed, type View } from '../../../index.ts';
import { createDeployment, takeoverMs } from '../durable/deployment.ts';
import { wasHandled } from '../durable/sends.ts';
import { captureWarnings } from '../runtime/warnings.ts';
import { type Combination, defineSubject, isJob } from './matrix.ts';

const witness = defineActor({
  name: 'witness',
  durable: { version: 1 },
  machine: createMachine({
    context: { items: [] as unknown[] },
    on: { add: { actions: assign({ items: ({ context, event }) => [...context.items, event.item] }) } },
  }),
});

const createItem = (label: string) => ({
  label,
  amounts: [10n, -(10n ** 24n), -0],
  bytes: Buffer.from(label),
  half: '\ud83d',
  at: new Map([[1, new Date(5)]]),
  none: undefined,
});
/** A finished actor expires once it has been passivated. */
const expiryMs = 40_000;
const stepMs = 20;
const stepsMax = 6_000;

class Scenario {
  readonly #combination: Combination;
  readonly #subject: ReturnType<typeof defineSubject>;
  readonly #deployment: ReturnType<typeof createDeployment>;
  #process!: ReturnType<ReturnType<typeof createDeployment>['launch']>;
  #system!: ActorSystem;

  constructor(combination: Combination) {
    this.#combination = combination;
    this.#subject = defineSubject(combination);
    this.#deployment = createDeployment(combination.store);
  }

  async run(): Promise<void> {
    const { kind, store } = this.#combination;
    const { definition, options } = this.#subject;
    let owner: ActorSystem | undefined;
    try {
      if (options.runsHere === false && store === 'a broker') {
        const children = [keyed(witness), this.#subject.create(definition, { ...options, runsHere: true })];
        owner = await this.#settle(this.#deployment.launch(children, { name: 'owner' }).starting);
      }
      await this.#start();
      await (isJob(kind) ? this.#checkJob() : this.#checkActor());
    } catch (cause) {
      throw new Error(inspect({ fields: Object.keys(this.#combination.fields), options }, { breakLength: 200 }), {
        cause,
      });
    } finally {
      await this.#settle(this.#system?.stop());
      await this.#settle(owner?.stop());
    }
  }

  /** Threads and processes run in real time, so virtual time must not outrun them. */
  async #until(description: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    for (let step = 0; !(await condition()); step++) {
      if (step > stepsMax) throw new Error(`gave up waiting for ${description}`);
      await this.#deployment.clock.advance(stepMs);
      if (this.#combination.isolation !== 'inline') await sleep(stepMs);
    }
  }

  async #settle<T>(result: T | Promise<T>): Promise<T> {
    let isSettled = false;
    void Promise.allSettled([result]).then(() => {
      isSettled = true;
    });
    await this.#until('a promise', () => isSettled);
    return result;
  }

  async #start(): Promise<void> {
    const witnesses = isJob(this.#combination.kind) ? [] : [keyed(witness)];
    this.#process = this.#deployment.launch([...witnesses, this.#subject.child]);
    this.#system = await this.#settle(this.#process.starting);
  }

  /** Returns whether the interruption ends the process. */
  async #replaceProcess(): Promise<boolean> {
    const { interruption } = this.#combination;
    if (interruption === 'none' || interruption === 'crash') return false;
    if (interruption === 'restart') await this.#settle(this.#system.stop());
    this.#process.kill();
    // The storage is already cut off, so this only ends the threads and child processes.
    void this.#system.stop();
    if (interruption === 'takeover') await this.#deployment.clock.advance(takeoverMs);
    await this.#start();
    return true;
  }

  get #name(): string | undefined {
    return this.#combination.kind === 'keyed' ? 'a key' : (this.#subject.options.name as string | undefined);
  }

  get #ref() {
    return this.#system.actor(this.#subject.definition, this.#name);
  }

  #send(type: string, label = ''): Promise<boolean> {
    return this.#settle(wasHandled(this.#ref.send({ type, item: createItem(label) })));
  }

  async #waitFor(condition: (view: View) => boolean): Promise<View> {
    const view = await this.#settle(this.#ref.waitFor(condition, { withinMs: stepMs * stepsMax }));
    await this.#freeInbox();
    return view;
  }

  /** An inbox on a broker frees the space of a handled event a little later. */
  async #freeInbox(): Promise<void> {
    if (this.#subject.options.capacity === 1) await this.#deployment.clock.advance(1_000);
  }

  async #add(label: string): Promise<void> {
    expect(await this.#send('add', label), `the event '${label}' is accepted`).toBe(true);
    await this.#waitFor(({ context }) => context.items.at(-1)?.label === label);
    await this.#until(
      `the witness of '${label}'`,
      async () => (await this.#witnessed()).length > (label === 'first' ? 0 : 1),
    );
  }

  async #witnessed(): Promise<unknown[]> {
    return (await this.#settle(this.#system.peek(witness, 'a key')))?.context.items ?? [];
  }

  async #crash(): Promise<void> {
    let hasEnded = this.#combination.kind === 'keyed';
    this.#ref.onNotice(({ type }) => {
      hasEnded ||= type === 'ended';
    });
    await this.#send('fail');
    await this.#until('the crash', () => hasEnded);
    // Another process may own a key, so its dead letters are read from the store.
    const { letters } =
      this.#combination.kind === 'keyed'
        ? await this.#settle(this.#system.deadLettersOf(this.#subject.definition).list())
        : this.#system.deadLetters();
    // An actor that will not restart cannot handle the event that it has deferred in memory.
    const { definition, options } = this.#subject;
    const dropsDeferred = this.#combination.kind === 'actor' && options.restart === 'temporary' && definition.defers;
    const dropped = dropsDeferred ? [{ event: { type: 'later' }, reason: 'stopped' }] : [];
    expect(letters).toMatchObject([{ event: { type: 'fail' }, reason: 'crashed' }, ...dropped]);
    if (this.#subject.options.restart !== 'temporary' && this.#hasTinyQueue) await this.#waitForRestart();
  }

  get #hasTinyQueue(): boolean {
    const { capacity, mailbox } = this.#subject.options as { capacity?: number; mailbox?: { capacity?: number } };
    return capacity === 1 || mailbox?.capacity === 1;
  }

  async #waitForRestart(): Promise<void> {
    await this.#until('the restart', () => this.#system.tree().children.every(({ status }) => status === 'running'));
    await this.#waitFor(() => true);
  }

  async #checkActor(): Promise<void> {
    const { kind, interruption } = this.#combination;
    const { definition, options } = this.#subject;
    await this.#waitFor(() => true);
    await this.#send('later', 'deferred');
    await this.#freeInbox();
    await this.#add('first');
    if (interruption === 'crash') await this.#crash();
    if (interruption === 'crash' && options.restart === 'temporary') {
      expect(await this.#send('add')).toBe(false);
      return;
    }
    const isReplaced = await this.#replaceProcess();
    await this.#add('second');
    expect(
      await this.#settle(this.#ref.ask({ type: 'open' }, ({ value }) => value, { withinMs: stepMs * stepsMax })),
    ).toBe('open');

    const isDurable = kind !== 'actor';
    const keepsState =
      isDurable || interruption === 'none' || (interruption === 'crash' && options.failures !== undefined);
    const keepsDeferred = definition.defers !== undefined && (isDurable || !isReplaced);
    const labels = [...(keepsState ? ['first'] : []), 'second', ...(keepsDeferred ? ['deferred'] : [])];
    const { context } = await this.#waitFor(
      (view) => view.value === 'open' && view.context.items.length >= labels.length,
    );
    deepStrictEqual(context.items, labels.map(createItem));
    deepStrictEqual(context.input, options.input ?? (definition.input && 'from the definition'));
    deepStrictEqual(await this.#witnessed(), ['first', 'second'].map(createItem));
    if (kind === 'keyed') await this.#checkRetention(context.items);
  }

  get #isRetained(): boolean {
    return Number(this.#subject.options.keepMs ?? 1) > 0;
  }

  async #checkRetention(items: unknown): Promise<void> {
    const peek = () => this.#settle(this.#system.peek(this.#subject.definition, 'a key'));
    expect(await this.#send('finish')).toBe(true);
    await this.#replaceProcess();
    await this.#deployment.clock.advance(this.#isRetained ? 1_000 : expiryMs);
    deepStrictEqual((await peek())?.context.items, this.#isRetained ? items : undefined);
  }

  async #checkJob(): Promise<void> {
    const { kind, interruption } = this.#combination;
    const job = this.#subject.definition as unknown as JobDefinition<unknown>;
    const run = (input: unknown, id: string) =>
      this.#settle(this.#system.pool(job, this.#name).run(input, kind === 'job' ? {} : { id }));
    deepStrictEqual(await run(createItem('first'), 'a job'), createItem('first'));
    if (interruption === 'crash') await expect(run('fail', 'another job')).rejects.toThrow('failed on purpose');
    await this.#replaceProcess();
    if (!this.#isRetained) await this.#deployment.clock.advance(takeoverMs);
    const isRemembered = kind === 'durable job' && this.#isRetained;
    if (isRemembered) await expect(run(createItem('second'), 'a job')).rejects.toMatchObject({ code: 'JOB_ID_REUSED' });
    const input = createItem(isRemembered ? 'first' : 'second');
    deepStrictEqual(await run(input, 'a job'), input);
  }
}

export const combinationTitle = '$kind, $isolation, on $store, interruption $interruption (%#)';

export const checkGuarantees = (combination: Combination): Promise<void> => {
  captureWarnings();
  return new Scenario(combination).run();
};
