/**
 * Imports a module and posts the statecharts that it exports. It runs in a worker thread because such modules often
 * start their machines: their output must not mix with the drawing, and their timers must not keep the CLI alive.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { messageOf, systemCodeOf } from '../../cluster/errors.ts';
import { type ExportedMachines, findExportedMachines, type NamedExport } from '../../cluster/machineFile.ts';
import { importUserModule } from '../../cluster/userModule.ts';
import { toPlainDefinition } from '../../runtime/observability/plain.ts';
import { readStatechart, type Statechart } from '../../visualizer/chart/statechart.ts';

export interface ExportedMachine extends NamedExport {
  readonly chart: Statechart;
  readonly definition: unknown;
}
export type ModuleReply =
  | ExportedMachines<ExportedMachine>
  | { readonly error: string; readonly code: string; readonly stack: string };

const describeExports = (exports: object): ModuleReply => {
  const { machines, hasOldMachines } = findExportedMachines(exports);
  return {
    hasOldMachines,
    machines: machines.map(({ names, machine: { config } }) => ({
      names,
      chart: readStatechart(config, names[0] ?? ''),
      definition: toPlainDefinition(config),
    })),
  };
};

try {
  parentPort?.postMessage(describeExports(await importUserModule(String(workerData))));
} catch (error) {
  const stack = error instanceof Error ? String(error.stack) : '';
  const reply: ModuleReply = { error: messageOf(error), code: systemCodeOf(error), stack };
  parentPort?.postMessage(reply);
}
