/**
 * Simulates the machine exported by a module in the web UI. The user sends events, and no side effects are executed.
 */
import { basename } from 'node:path';
import { toHex } from '../../protocol/bytes.ts';
import { errorText } from '../../protocol/errors.ts';
import type { ProgramMessage } from '../../protocol/programs/reports.ts';
import { PreviewError, UnitStateError } from '../../runtime/core/errors.ts';
import { Recorder } from '../../runtime/inspect/recorder.ts';
import { createSimulatedActor, SimulatedTimers } from '../../runtime/inspect/simulatedMachine.ts';
import type { Random } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';
import { FileError } from '../errors.ts';
import { loadMachine, type Machine } from '../machineFile.ts';
import type { HubConnection, ProgramHub } from './programs.ts';

const idBytes = 8;
/** The delay before a report is sent, which batches consecutive steps. */
const reportBatchDelayMs = 10;
/** The maximum number of events and timers kept for replay. Replaying this many takes a second or two. */
const inputsMax = 10_000;

interface SimulatedFile {
  readonly file: string;
  /** The machine to use, if the module exports several. */
  readonly name?: string | undefined;
  readonly input?: unknown;
}

/** A running simulation: the id of its root actor, and a function that stops it. */
interface Simulation {
  readonly actor: string;
  readonly end: () => void;
}

/**
 * Starts a simulation. An `xstate.init` event from the web UI restarts the machine with that event's `input`. If the
 * event has an `until` time, everything up to that time is replayed instead.
 * @throws FileError if the machine does not exist or fails to start
 */
export const simulateMachine = async (
  hub: Pick<ProgramHub, 'join'>,
  { clock, random }: { readonly clock: Clock; readonly random: Random },
  { file, name, input }: SimulatedFile,
): Promise<Simulation> => {
  const machine = await loadMachine(file, name);
  let currentRun: SimulationRun | undefined;
  const startRun = (machineInput: unknown, replayedInputs: readonly MachineInput[]): SimulationRun => {
    const startMs = replayedInputs[0]?.atMs ?? clock.now();
    const run = new SimulationRun(machine, {
      clock,
      program: toHex(random.bytes(idBytes)),
      input: machineInput,
      startMs,
    });
    const { status, error } = run.actor.getSnapshot();
    if (status === 'error')
      throw new FileError(file, '', explainStartFailure(machine, clock, machineInput, error), error);
    currentRun?.stop();
    currentRun = run;
    run.start(hub, basename(file), replayedInputs, ({ input: newInput, until }) => {
      if (typeof until !== 'number') return void startRun(newInput, []);
      const earlierInputs = run.inputs.filter(({ atMs }) => atMs <= until);
      if (earlierInputs.length === inputsMax)
        throw new UnitStateError(basename(file), 'has too many steps to replay; choose an earlier step');
      startRun(machineInput, earlierInputs);
    });
    return run;
  };
  // The recorder numbers actors in order of creation, so the root actor is number 1.
  return { actor: `${startRun(input, []).program}/1`, end: () => currentRun?.stop() };
};

/** An input to the machine: its start, an event from the web UI, or an expired timer. */
interface MachineInput {
  readonly atMs: number;
  readonly message?: ProgramMessage;
  readonly timerId?: number;
}

interface RunOptions {
  readonly clock: Clock;
  /** The prefix of the ids of this run's actors. */
  readonly program: string;
  readonly input: unknown;
  readonly startMs: number;
}

/** One run of the machine. It records its inputs, so that a later run can replay them up to a chosen time. */
class SimulationRun {
  readonly actor: ReturnType<typeof createSimulatedActor>;
  readonly program: string;
  /** The inputs so far, oldest first. */
  readonly inputs: MachineInput[];
  readonly #clock: Clock;
  readonly #recorder: Recorder;
  readonly #timers: SimulatedTimers;
  #hubConnection: HubConnection | undefined;
  #nowMs: number;
  #isReportScheduled = false;

  constructor(machine: Machine, { startMs, clock, input, program }: RunOptions) {
    this.program = program;
    this.#clock = clock;
    this.#nowMs = startMs;
    this.inputs = [{ atMs: startMs }];
    this.#timers = new SimulatedTimers(clock, (timerId) => this.#apply({ atMs: clock.now(), timerId }));
    this.#recorder = new Recorder({ program, now: () => this.#nowMs, onWork: this.#scheduleReport });
    this.actor = createSimulatedActor(machine, {
      delays: this.#timers,
      input,
      inspect: this.#recorder.observe,
      refuse: (actor, error) => this.#recorder.refuse(actor, error),
    });
  }

  /**
   * Connects to the web UI, starts the machine and replays the given inputs.
   * @param restart called with each `xstate.init` event from the web UI
   */
  start(
    hub: Pick<ProgramHub, 'join'>,
    name: string,
    replayedInputs: readonly MachineInput[],
    restart: (event: ProgramMessage['event']) => void,
  ): void {
    const programInfo = { id: this.program, name, runtime: 'file', pid: process.pid, startedAtMs: this.#nowMs };
    const connection = hub.join(programInfo, (message) => {
      const { event, preview } = message;
      if (event.type === 'xstate.init' && preview === undefined) return restart(event);
      // Every event is previewed first. `preview` is the id of a preview request, and `reply.found` is the result.
      const reply = this.#recorder.handleMessage({ ...message, preview: preview ?? 0 });
      if (preview !== undefined && reply !== undefined) return connection.resolvePreview(reply);
      // An event that would crash the machine is rejected, so that the simulation can continue.
      if (reply !== undefined && 'error' in reply.found) throw new PreviewError(name, event.type, reply.found.error);
      this.#apply({ atMs: this.#clock.now(), message });
    });
    this.#hubConnection = connection;
    this.#recorder.begin();
    this.actor.start();
    for (const input of replayedInputs.slice(1)) {
      this.#apply(input);
      this.#report();
    }
    this.#timers.start();
  }

  stop(): void {
    this.actor.stop();
    this.#report();
    this.#hubConnection?.disconnect();
  }

  /** Records an input, and passes it to the machine at the input's time. */
  #apply(input: MachineInput): void {
    const { atMs, timerId, message } = input;
    this.#nowMs = atMs;
    if (this.inputs.length < inputsMax) this.inputs.push(input);
    if (timerId !== undefined) this.#timers.fire(timerId);
    // A replayed event is readdressed to this run. Actors have the same numbers in every run, so only the prefix
    // changes.
    else if (message !== undefined)
      this.#recorder.handleMessage({ ...message, actor: message.actor.replace(/^[^/]*/, this.program) });
  }

  readonly #scheduleReport = (): void => {
    if (!this.#isReportScheduled) this.#clock.after(reportBatchDelayMs, () => this.#report());
    this.#isReportScheduled = true;
  };

  #report(): void {
    this.#isReportScheduled = false;
    const report = this.#recorder.take();
    if (report !== undefined) this.#hubConnection?.report(report);
  }
}

/** Explains why a machine failed to start. */
const explainStartFailure = (machine: Machine, clock: Clock, input: unknown, error: unknown): string => {
  const fields = input === undefined ? findRequiredInputFields(machine, clock) : [];
  const inputHint = `it needs input, such as --input '{${fields.map((field) => `"${field}": …`).join(', ')}}'`;
  return `the machine failed to start: ${fields.length === 0 ? errorText(error) : inputHint}`;
};

/** Finds the input fields that a machine reads at startup, by starting it with a proxy that has no values. */
const findRequiredInputFields = (machine: Machine, clock: Clock): readonly string[] => {
  const accessedFields = new Set<string>();
  const get = (_: object, field: string | symbol): undefined => void accessedFields.add(String(field));
  createSimulatedActor(machine, {
    delays: new SimulatedTimers(clock, () => {}),
    input: new Proxy({}, { get }),
    inspect: () => {},
  });
  return [...accessedFields];
};
