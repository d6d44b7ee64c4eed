/** Parses the name of a source or sink: a path or an address, followed by options after a `?`. */
import { existsSync } from 'node:fs';
import { checkForOctalAddress } from '../protocol/text.ts';
import { SourceError } from './ports.ts';

export const invalidOptionError = (field: string, message: string): SourceError =>
  new SourceError('OPTION_INVALID', `${field}: ${message}`, { field });

/** Splits a name into its location and its options, without the `?`. A file name may itself contain a `?`. */
export const splitSourceName = (name: string): { readonly location: string; readonly query: string } => {
  const queryIndex = existsSync(name) ? -1 : name.lastIndexOf('?');
  return queryIndex < 0
    ? { location: name, query: '' }
    : { location: name.slice(0, queryIndex), query: name.slice(queryIndex + 1) };
};

export const rateHzMax = 1e12;
const baudMin = 50;
const baudMax = 100e6;
const portMax = 65_535;

/** The options after the `?`. Each option is removed when it is read, so that any that remain are unknown. */
export class QueryOptions {
  readonly #remainingOptions: Map<string, string>;

  constructor(text: string) {
    this.#remainingOptions = new Map(new URLSearchParams(text));
  }

  has(name: string): boolean {
    return this.#remainingOptions.has(name);
  }

  text(name: string): string | undefined {
    const value = this.#remainingOptions.get(name);
    this.#remainingOptions.delete(name);
    return value;
  }

  number(name: string, min: number, max: number): number | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    const value = text.trim() === '' ? Number.NaN : Number(text);
    if (!(value >= min && value <= max))
      throw invalidOptionError(name, `expected a number from ${min} to ${max}, got ${text}`);
    return value;
  }

  /** Returns the speed of a serial port. */
  baud(): number | undefined {
    const baud = this.number('baud', baudMin, baudMax);
    return baud === undefined ? undefined : Math.round(baud);
  }

  rejectUnknown(): void {
    const [name] = this.#remainingOptions.keys();
    if (name !== undefined) throw invalidOptionError(name, 'unknown option for this source');
  }
}

/**
 * Parses an address such as `tcp://host:port`.
 * @throws SourceError
 */
export const parseServerAddress = (location: string, defaultPort?: number): { host: string; port: number } => {
  const addressPattern = /^\w+:\/\/(?<host>\[[^\]]+\]|[^:/]+)(?::(?<portText>\d{1,5}))?\/?$/;
  const { host, portText } = addressPattern.exec(location)?.groups ?? {};
  const port = Number(portText ?? defaultPort);
  if (host === undefined || !(port <= portMax))
    throw invalidOptionError('address', `expected ${location.split(':', 1)[0]}://<host>:<port>`);
  const addressProblem = checkForOctalAddress(host);
  if (addressProblem !== undefined) throw invalidOptionError('address', `expected ${addressProblem}`);
  return { host: host.replace(/^\[|\]$/g, ''), port };
};
