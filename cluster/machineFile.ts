/** Loads the statecharts that a user's module exports. */
import { isUtf16, wrongEncodingMessage } from '../protocol/textFile.ts';
import type { AnyDefinition } from '../runtime/core/definition/define.ts';
import { FileError, messageOf, systemCodeOf } from './errors.ts';
import { readBytes, readText } from './files/read.ts';
import { importUserModule, isTypeScriptFile } from './userModule.ts';

export type Machine = AnyDefinition['machine'];

export interface NamedExport {
  readonly names: readonly string[];
}

export interface ExportedMachines<T extends NamedExport> {
  readonly machines: readonly T[];
  /** Whether the module has XState 4 machines, which are not supported. */
  readonly hasOldMachines: boolean;
}

/** Finds the machines among a module's exports, including those of exported actors and `defineActor` definitions. */
export const findExportedMachines = (
  exports: object,
): ExportedMachines<NamedExport & { readonly machine: Machine }> => {
  const namesByMachine = new Map<Machine, string[]>();
  for (const [name, value] of Object.entries(exports)) {
    const machine = extractMachine(value);
    if (machine !== undefined) namesByMachine.set(machine, [...(namesByMachine.get(machine) ?? []), name]);
  }
  const machines = [...namesByMachine].filter(([machine]) => 'getInitialSnapshot' in machine);
  return {
    hasOldMachines: machines.length < namesByMachine.size,
    machines: machines.map(([machine, exportNames]) => {
      const { id } = machine;
      return { machine, names: typeof id === 'string' && id !== '(machine)' ? [id, ...exportNames] : exportNames };
    }),
  };
};

/**
 * Extracts the machine from an export. `instanceof` would not work, because the module may use another copy of XState.
 */
const extractMachine = (value: unknown): Machine | undefined => {
  if (typeof value !== 'object' || value === null) return undefined;
  if ('__xstatenode' in value) return value as unknown as Machine;
  if ('logic' in value) return extractMachine(value.logic);
  return 'machine' in value ? extractMachine(value.machine) : undefined;
};

/**
 * Returns the only machine, or the one whose export name or ID is `name`.
 * @throws FileError that lists the available machines
 */
export const selectMachine = <T extends NamedExport>(
  file: string,
  { machines, hasOldMachines }: ExportedMachines<T>,
  name: string | undefined,
): T => {
  const noMachineMessage = 'exports no XState machine; write `export const machine = createMachine(…)`';
  const oldVersionMessage = 'exports XState 4 machines; isochron requires XState 5';
  if (machines.length === 0) throw new FileError(file, '', hasOldMachines ? oldVersionMessage : noMachineMessage);
  const [match, secondMatch] = machines.filter(({ names }) => name === undefined || names.includes(name));
  const availableNames = machines.map(({ names }) => names[0]).join(', ');
  if (match === undefined) throw new FileError(file, '', `exports no machine '${name}'; available: ${availableNames}`);
  if (secondMatch !== undefined)
    throw new FileError(file, '', `exports several machines; choose one with --name: ${availableNames}`);
  return match;
};

/** Explains why a module could not be imported and how to fix it. */
export const explainImportError = (file: string, message: string, code: string): string => {
  if (code !== 'ERR_UNKNOWN_FILE_EXTENSION') return message;
  return isTypeScriptFile(file)
    ? `Node ${process.versions.node} cannot load TypeScript; use Node 22.18 or later, or compile it first`
    : 'Node requires a .mjs or .js extension to load a module: rename the file';
};

/**
 * Checks a file before Node.js loads it, because Node's own errors for a missing file or a wrong encoding are
 * misleading.
 * @throws FileError
 */
export const checkModule = (file: string): void => {
  readText(file);
  if (isUtf16(readBytes(file))) throw new FileError(file, '', wrongEncodingMessage);
};

/**
 * Imports a user's module into this process.
 * @throws FileError
 */
export const importFile = async (file: string): Promise<object> => {
  checkModule(file);
  try {
    return await importUserModule(file);
  } catch (cause) {
    throw new FileError(file, '', explainImportError(file, messageOf(cause), systemCodeOf(cause)), cause);
  }
};

/** @throws FileError */
export const loadMachine = async (file: string, name?: string): Promise<Machine> =>
  selectMachine(file, findExportedMachines(await importFile(file)), name).machine;
