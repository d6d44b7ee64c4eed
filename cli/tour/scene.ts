/**
 * A scene is one attempt at a step of the tour. It runs commands, watches actors, and fails if an expectation is not
 * met in time.
 */
import { setMaxListeners } from 'node:events';
import { askVerb } from '../../bus/askVerb.ts';
import { findInTree, parseActorAddress } from '../../cluster/actorRouting.ts';
import { commandText, shellQuote } from '../../cluster/commandText.ts';
import type { OperatorConnection } from '../../cluster/connect.ts';
import { messageOf } from '../../cluster/errors.ts';
import { type Agreement, waitForAgreement } from '../../cluster/host/runningCluster.ts';
import { watchActors } from '../../cluster/logs/liveStream.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import type { Verb, VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import { deferred } from '../../timing/promises.ts';
import { delay } from '../../timing/waiting.ts';
import type { Context } from '../context.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import {
  type DescribeTransition,
  describeTopLevelChange,
  type ObservedTransition,
  TransitionQueue,
} from './transitions.ts';

export interface TourStep {
  /** The actor that the step shows. */
  readonly actor: string;
  readonly title: string;
  /** One sentence about what is going to happen. */
  readonly summary: string;
  /** Resolves with one sentence about what happened. */
  run(scene: Scene): Promise<string>;
}

export type TourLine =
  | { readonly command: string }
  | { readonly reply: string }
  | { readonly id: string; readonly atMs: number; readonly change: string };

export interface WatchedActors {
  /** Prints transitions until one matches, and returns it. The next call continues after that transition. */
  expect(
    expectation: string,
    matches: (transition: ObservedTransition) => boolean,
    describe?: DescribeTransition,
  ): Promise<ObservedTransition>;
}

/** The first line that a command printed with `--json`. */
type CommandResult = Readonly<Record<string, unknown>>;

interface RunOptions {
  /** Repeats the command until its result matches, whatever its exit code. */
  readonly until?: (result: CommandResult) => boolean;
  /** Assigns a result field to a shell variable. Later commands are printed with the variable instead of its value. */
  readonly assign?: { readonly variable: string; readonly field: string };
}

interface SceneOptions {
  readonly context: Context;
  readonly connection: OperatorConnection;
  readonly show: (line: TourLine) => void;
  /** The attempt number, starting at 1. */
  readonly attempt: number;
}

/** Timeout for each expectation. On an idle machine, all of them are met within ten seconds. */
const expectationTimeoutMs = 60_000;
const pollIntervalMs = 250;
const requestTimeout = { timeoutMs: 5_000 };
/** Exit codes that indicate a temporary failure, after which the command is retried. */
const transientCodes: ReadonlySet<ExitCode> = new Set([exitCodes.timeout, exitCodes.unavailable]);
/** Suppresses warnings about an interrupted event stream. The tour step then times out with a clearer error. */
const silentOutput = { warn: () => undefined, message: () => undefined };

export class Scene {
  readonly dir: string;
  readonly attempt: number;
  readonly #context: Context;
  readonly #connection: OperatorConnection;
  readonly #printLine: SceneOptions['show'];
  readonly #sceneAbort = new AbortController();
  readonly #cleanups: (() => unknown)[] = [];
  /** Maps each value to the name of its shell variable. */
  readonly #variables = new Map<string, string>();
  /** Why the last probe or command failed. */
  #lastFailure: string | undefined;

  constructor({ context, connection, show, attempt }: SceneOptions) {
    this.dir = connection.dir;
    this.attempt = attempt;
    this.#context = context;
    this.#connection = connection;
    this.#printLine = show;
    setMaxListeners(0, this.#sceneAbort.signal);
    if (shellQuote(this.dir) === this.dir) this.#variables.set(this.dir, 'ISOCHRON_DIR');
  }

  /** Runs the step, then stops watching and runs any pending cleanups. */
  async play(step: TourStep): Promise<string> {
    try {
      return await step.run(this);
    } finally {
      try {
        for (const cleanup of this.#cleanups.toReversed()) await cleanup();
      } finally {
        this.#sceneAbort.abort();
      }
    }
  }

  // ── Commands ──────────────────────────────────────────────────────────────

  /** Prints a command and runs it. ¶ @throws IsochronError if it fails */
  async run(args: readonly string[], { until, assign }: RunOptions = {}): Promise<CommandResult> {
    const text = this.#substituteVariables(commandText(args));
    this.#printLine({ command: assign === undefined ? text : `${assign.variable}=$(${text})` });
    const result = await this.#withTimeout(`the expected result of '${text}'`, async (signal) => {
      for (; ; await delay(this.#context.clock, pollIntervalMs, signal)) {
        const { code, result, stderr } = await this.#execute(args);
        if (until?.(result) ?? code === exitCodes.ok) return result;
        this.#lastFailure = stderr || JSON.stringify(result);
        if (until === undefined && !transientCodes.has(code))
          throw new IsochronError('TOUR_STEP_FAILED', 500, `'${text}' exited with code ${code}: ${stderr}`);
      }
    });
    if (assign !== undefined) this.#variables.set(String(result[assign.field]), assign.variable);
    return result;
  }

  /**
   * Runs a command that disrupts the cluster, and returns a function that runs the `repair` command. The repair also
   * runs if the step fails before calling that function.
   */
  async injectFault(args: readonly string[], repair: readonly string[]): Promise<() => Promise<void>> {
    let isRepaired = false;
    const runRepair = async (): Promise<void> => {
      if (!isRepaired && !this.#context.signal.aborted) await this.run(repair);
      isRepaired = true;
    };
    this.#cleanups.push(runRepair);
    await this.run(args);
    return runRepair;
  }

  /** Prints, without running it, the shell equivalent of an action that the tour step performs in code. */
  showCommand(command: string): void {
    this.#printLine({ command: this.#substituteVariables(command) });
  }

  showReply(reply: string): void {
    this.#printLine({ reply });
  }

  async #execute(args: readonly string[]) {
    const { code, stdout, stderr } = await this.#context.runCommand([...args, '--dir', this.dir, '--json', '--yes']);
    const [firstLine] = stdout.split('\n');
    const result: CommandResult = firstLine ? JSON.parse(firstLine) : {};
    return { code, result, stderr: stderr.trim() };
  }

  #substituteVariables(command: string): string {
    let text = command;
    for (const [value, variable] of this.#variables) text = text.replaceAll(value, () => `$${variable}`);
    return text;
  }

  // ── Observation ───────────────────────────────────────────────────────────

  /** Starts queueing the transitions of these actors, and prints the `tail` command for the first actor. */
  async watch(...ids: readonly [string, ...string[]]): Promise<WatchedActors> {
    this.#printLine({ command: commandText(['tail', ids[0]]) });
    return this.watchQuietly(ids);
  }

  /** Like `watch`, but prints no command. Use it for actors that a later command will trigger. */
  async watchQuietly(ids: readonly string[]): Promise<WatchedActors> {
    const queue = new TransitionQueue();
    await Promise.all(ids.map((id) => this.#subscribe(id, queue)));
    return {
      expect: (expectation, matches, describe = describeTopLevelChange) =>
        this.#withTimeout(expectation, async (signal) => {
          for (;;) {
            const transition = await queue.next();
            signal.throwIfAborted();
            const change = describe(transition);
            if (change !== undefined) this.#printLine({ id: transition.id, atMs: transition.atMs, change });
            if (matches(transition)) return transition;
          }
        }),
    };
  }

  async #subscribe(id: string, queue: TransitionQueue): Promise<void> {
    const [node = '', actor] = id.split('/');
    const { clock } = this.#context;
    await this.poll(`the live stream of ${id}`, async () => {
      let isWatching = true;
      const onExit = (release: () => unknown): void => void this.#cleanups.push(release);
      const viewer = { clock, onExit, output: silentOutput, signal: this.#sceneAbort.signal };
      try {
        await watchActors(this.#connection, viewer, { node, actor }, (step) => isWatching && queue.add(step));
      } catch (error) {
        // Ignore this attempt's subscription. It stays open, and would duplicate the transitions of the next attempt.
        isWatching = false;
        throw error;
      }
      return true;
    });
  }

  /** Calls `probe` until it returns a result. A failed request counts as no result, because nodes may be restarting. */
  poll<T>(expectation: string, probe: () => Promise<T | undefined | false>): Promise<T> {
    return this.#withTimeout(expectation, async (signal) => {
      for (; ; await delay(this.#context.clock, pollIntervalMs, signal)) {
        try {
          const result = await probe();
          if (result !== undefined && result !== false) return result;
        } catch (error) {
          if (!(error instanceof IsochronError)) throw error;
          this.#lastFailure = messageOf(error);
        }
      }
    });
  }

  ask<V extends Verb>(node: string, verb: V, request: VerbRequest<V>): Promise<VerbReply<V>> {
    return askVerb(this.#connection.bus, node, verb, request, requestTimeout);
  }

  /** Returns the actor as its supervisor reports it, or undefined if its node has no such actor. */
  async findActor(id: string): Promise<TreeNode | undefined> {
    return findInTree(await this.ask(parseActorAddress(id).to, 'supervisor.tree', {}), id);
  }

  /** Waits until all nodes are synchronised with the same leader. */
  waitForLeader(): Promise<Agreement> {
    const { bus, nodes } = this.#connection;
    const names = nodes.map(({ name }) => name);
    return this.#withTimeout('agreement on a leader', (signal) =>
      waitForAgreement(bus, names, this.#context.clock, signal),
    );
  }

  /**
   * Runs `work` with the expectation timeout.
   * @throws IsochronError naming `expectation` if the work takes too long
   */
  async #withTimeout<T>(expectation: string, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { clock, signal } = this.#context;
    signal.throwIfAborted();
    const timeout = deferred<IsochronError>();
    const workAbort = new AbortController();
    const timer = clock.after(expectationTimeoutMs, () => {
      const cause = this.#lastFailure === undefined ? '' : ` (last failure: ${this.#lastFailure})`;
      const message = `did not observe ${expectation} within ${expectationTimeoutMs / 1_000} s${cause}`;
      timeout.resolve(new IsochronError('TOUR_STEP_FAILED', 504, message));
    });
    this.#lastFailure = undefined;
    try {
      return await Promise.race([work(workAbort.signal), timeout.promise.then((error) => Promise.reject(error))]);
    } finally {
      clock.cancel(timer);
      workAbort.abort();
    }
  }
}
