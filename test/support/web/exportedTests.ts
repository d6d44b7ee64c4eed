/** Records actors as the web UI does, and runs the tests that it exports. */
import { expect } from 'vitest';
import * as xstate from 'xstate';
import { ProgramRegistry } from '../../../cluster/webUi/programRegistry.ts';
import { reportSchema } from '../../../protocol/programs/reports.ts';
import { Recorder } from '../../../runtime/inspect/recorder.ts';
import type { Sanitize } from '../../../runtime/inspect/reportWriter.ts';
import { generateTest } from '../../../visualizer/webUi/actor/timeline/generateTest.ts';
import type { InspectionEnvelope } from '../../../visualizer/webUi/source.ts';
import { stepsOf } from './steps.ts';

interface RecordingOptions {
  readonly input?: unknown;
  readonly snapshot?: xstate.Snapshot<unknown>;
  readonly sanitize?: Sanitize;
}

/** Starts an actor whose steps pass through the recorder, the wire format and the web UI server's registry. */
export const record = (machine: xstate.AnyStateMachine, { sanitize, ...options }: RecordingOptions = {}) => {
  const program = { id: 'run', name: 'app.mjs', runtime: 'node', startedAtMs: 0 };
  const recorder = new Recorder({ program: program.id, now: Date.now, sanitize, onWork: () => {} });
  const registry = new ProgramRegistry({ clock: Date });
  const definitions: Record<string, unknown> = {};
  const clock = new xstate.SimulatedClock();
  const actor = xstate.createActor(machine, { ...options, clock, inspect: recorder.observe });
  actor.subscribe({ error: () => {} });
  actor.start();
  const report = (): void => {
    const sent = reportSchema.parse(JSON.parse(JSON.stringify({ program, envelopes: [], ...recorder.take() })));
    Object.assign(definitions, sent.definitions);
    registry.report(sent);
  };
  const recording = () => {
    report();
    const envelopes = registry.steps('run/1');
    const definition = definitions[envelopes[0]?.definition ?? ''];
    return { definition, steps: stepsOf(...(envelopes as readonly InspectionEnvelope[])) };
  };
  const exportTest = (name = 'a recording'): string => {
    const { definition, steps } = recording();
    return generateTest(name, { definition }, steps);
  };
  return { actor, clock, report, recording, exportTest };
};

/** Runs an exported test against a machine, and throws if it fails. */
export const runExportedTest = (code: string, machine: unknown): void => {
  const bodies: (() => void)[] = [];
  const test = (_name: string, body: () => void) => bodies.push(body);
  const modules = { vitest: { expect, test }, xstate, './machine.js': { machine } };
  new Function('modules', code.replace(/^import (.*) from (.*);$/gm, 'const $1 = modules[$2];'))(modules);
  expect(bodies).toHaveLength(1);
  bodies[0]?.();
};
