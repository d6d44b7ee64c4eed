/**
 * Validates the commands in the log that replicates SQLite tables, against an allow-list of names and parameter types.
 * The SQL is in each node's code, not in the log, so a forged entry can only run these commands.
 */

import { StoreError } from '../errors.ts';
import type { SqlValue, Tables } from '../store.ts';

/**
 * Validates a command before it runs, and may return a second check to run after the whole entry. Either check throws
 * to reject the entry.
 */
type CommandCheck = (tables: Tables, parameters: readonly SqlValue[]) => (() => void) | undefined;

export type CommandChecks = Readonly<Record<string, CommandCheck>>;

export interface Commands {
  /**
   * Each command's parameter types and SQL, by name. The types are `t` (text), `i` (integer), `b` (bytes) and `*`
   * (any), each followed by `?` if it is nullable.
   */
  readonly commands: Readonly<Record<string, readonly [types: string, sql: string]>>;
  readonly checks: CommandChecks;
}

/** One statement of a log entry, in its stored form. */
export type Change = readonly [nameOrSql: string, parameters: readonly SqlValue[]];

/** A statement with its bound parameters (`cells`). `name` is empty for SQL that is not a named command. */
export interface SqlCommand {
  readonly name: string;
  readonly sql: string;
  readonly cells: readonly SqlValue[];
}

const typeChecks: Readonly<Record<string, (parameter: SqlValue) => boolean>> = {
  t: (parameter) => typeof parameter === 'string',
  i: (parameter) => Number.isSafeInteger(parameter),
  b: (parameter) => parameter instanceof Uint8Array,
  '*': (parameter) => parameter !== null,
};

export const normalizeSql = (sql: string): string => sql.replace(/\s+/g, ' ').trim();

export class CommandRegistry {
  readonly #commands: Commands;
  readonly #namesBySql: ReadonlyMap<string, string>;

  constructor(commands: Commands) {
    this.#commands = commands;
    this.#namesBySql = new Map(Object.entries(commands.commands).map(([name, [, sql]]) => [normalizeSql(sql), name]));
  }

  /**
   * Finds the command for an SQL statement.
   * @throws StoreError if the SQL is not a known command or the values have the wrong types
   */
  findBySql(sql: string, parameters: readonly SqlValue[]): SqlCommand {
    const name = this.#namesBySql.get(normalizeSql(sql));
    if (name !== undefined) return this.findByName(name, parameters);
    throw invalidEntryError(`this SQL matches no known command: ${normalizeSql(sql)}`);
  }

  /** @throws StoreError */
  findByName(name: string, parameters: readonly SqlValue[]): SqlCommand {
    const command = Object.hasOwn(this.#commands.commands, name) ? this.#commands.commands[name] : undefined;
    if (command === undefined) throw invalidEntryError(`there is no command '${name}'`);
    const [types, sql] = command;
    const expectedTypes = types.match(/.\??/g) ?? [];
    const isValid = (type: string, index: number): boolean => {
      const parameter = parameters[index];
      return parameter === null
        ? type.endsWith('?')
        : parameter !== undefined && typeChecks[type[0] ?? '']?.(parameter) === true;
    };
    if (expectedTypes.length !== parameters.length || !expectedTypes.every(isValid))
      throw invalidEntryError(`command '${name}' has invalid parameters`);
    return { name, sql, cells: parameters };
  }

  /** Runs a command's check, if it has one, and returns any second check to run after the whole entry. */
  check({ cells: parameters, name }: SqlCommand, tables: Tables): (() => void) | undefined {
    return Object.hasOwn(this.#commands.checks, name) ? this.#commands.checks[name]?.(tables, parameters) : undefined;
  }
}

const invalidEntryError = (reason: string): StoreError => new StoreError('STORE_INVALID', 'the log', reason);
