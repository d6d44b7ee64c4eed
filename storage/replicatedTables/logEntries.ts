/**
 * Encodes the entries of the replicated log and applies them to this node's tables. An entry contains command names
 * (commands.ts). `sqlEntries.ts` reads the earlier format.
 */
import { decode, encode } from 'cbor-x';
import { IsochronError } from '../../protocol/errors.ts';
import { StoreError } from '../errors.ts';
import type { SqlValue, Tables } from '../store.ts';
import { type Change, CommandRegistry, type Commands, type SqlCommand } from './commands.ts';
import { endSqlEntries, readSqlEntry } from './sqlEntries.ts';

type VersionedChanges = readonly [version: number, changes: readonly Change[]];

export interface LogEntriesOptions {
  /** This node's tables, which must include a table `meta (name, value)`. */
  readonly localTables: Tables;
  /** The schema version. A node does not apply entries written by a newer version. */
  readonly version: number;
  /** The commands allowed in the log. Without this option, any SQL is allowed. */
  readonly commands?: Commands;
  /** Called when an invalid entry is skipped. */
  readonly onRefused?: (reason: string) => void;
}

export class LogEntries {
  readonly #options: LogEntriesOptions;
  readonly #registry: CommandRegistry | undefined;

  constructor(options: LogEntriesOptions) {
    this.#options = options;
    this.#registry = options.commands && new CommandRegistry(options.commands);
  }

  /**
   * Returns the command for an SQL statement. Its `cells` are the bound parameters.
   * @throws StoreError if the SQL is not a known command
   */
  resolveCommand(sql: string, parameters: readonly SqlValue[]): SqlCommand {
    return this.#registry?.findBySql(sql, parameters) ?? { name: '', sql, cells: parameters };
  }

  /** Runs a command, and returns the number of changed rows. A check for the entry's end is added to `checks`. */
  run(command: SqlCommand, checks: (() => void)[]): number {
    const { localTables } = this.#options;
    const check = this.#registry?.check(command, localTables);
    if (check !== undefined) checks.push(check);
    return localTables.change(command.sql, ...command.cells);
  }

  encode(changes: readonly SqlCommand[]): Uint8Array {
    const { version } = this.#options;
    const usesCommands = this.#registry !== undefined;
    const encodedChanges = changes.map(
      ({ cells: parameters, name, sql }): Change => [usesCommands ? name : sql, parameters],
    );
    return encode([usesCommands ? version + 1 : version, encodedChanges]) as Uint8Array;
  }

  /**
   * Applies an entry. Must be called inside `write`. An invalid entry is skipped on every node, and its error is
   * returned.
   * @throws StoreError if a newer version wrote the entry, or if the disk fails
   */
  apply(bytes: Uint8Array): IsochronError | undefined {
    const { onRefused, localTables, version } = this.#options;
    const entry = this.#decode(bytes);
    const [entryVersion] = entry;
    let rejection: IsochronError | undefined;
    localTables.change('SAVEPOINT entry');
    try {
      const checks: (() => void)[] = [];
      for (const command of this.#resolveCommands(entry)) this.run(command, checks);
      for (const check of checks) check();
      // Write the marker after the commands, so that none of them can remove it.
      if (entryVersion > version) endSqlEntries(localTables);
    } catch (error) {
      if (this.#registry === undefined || !(error instanceof IsochronError) || isDiskError(error)) throw error;
      localTables.change('ROLLBACK TO entry');
      onRefused?.(error.message);
      rejection = error;
    }
    localTables.change('RELEASE entry');
    return rejection;
  }

  isEmpty(bytes: Uint8Array): boolean {
    const [, changes] = this.#decode(bytes);
    return changes.length === 0;
  }

  #decode(bytes: Uint8Array): VersionedChanges {
    const entry = decode(bytes) as VersionedChanges;
    const [entryVersion] = entry;
    // Entries with named commands have a version that is one above the schema version.
    const versionMax = this.#options.version + (this.#registry === undefined ? 0 : 1);
    if (entryVersion <= versionMax) return entry;
    const reason = 'it was written by a newer version; update this node';
    throw new StoreError('STORE_UNREADABLE', 'the log', reason);
  }

  #resolveCommands([version, changes]: VersionedChanges): readonly SqlCommand[] {
    const registry = this.#registry;
    if (registry === undefined) return changes.map(([sql, parameters]) => ({ name: '', sql, cells: parameters }));
    if (version > this.#options.version)
      return changes.map(([name, parameters]) => registry.findByName(name, parameters));
    return readSqlEntry(this.#options.localTables, registry, changes);
  }
}

/**
 * Returns whether an error came from the disk. The entry may then be valid, so it must be applied later rather than
 * skipped.
 */
const isDiskError = (error: IsochronError): boolean => {
  const { code = '' } = (error.cause ?? {}) as { readonly code?: string };
  return error instanceof StoreError && error.details.file !== 'the log' && !code.startsWith('SQLITE_CONSTRAINT');
};
