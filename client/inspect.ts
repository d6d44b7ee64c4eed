/**
 * The `isochron/inspect` entry point. It shows the actors of any XState 5 application in the Isochron web UI and
 * forwards events from the UI to them (docs/health.md#your-own-programs). It works in Node.js and in browsers.
 */

import { inspectOptions } from '../protocol/libraryOptions.ts';
import { refuseUnknownOptions } from '../protocol/optionNames.ts';
import type { Program } from '../protocol/programs/reports.ts';
import { emitWarningOnce } from '../protocol/warnings.ts';
import type { Sanitize } from '../runtime/inspect/reportWriter.ts';
import { type InspectionEvent, InspectorConnection } from './inspectorConnection.ts';

export type { Sanitize } from '../runtime/inspect/reportWriter.ts';

export interface InspectOptions {
  /** URL of the web UI. Default: `ISOCHRON_VIZ`, or `http://127.0.0.1:4290`. */
  readonly url?: string;
  /** Name of this application in the web UI. Default: the script's file name, or the document title in a browser. */
  readonly name?: string;
  /** Transforms events and contexts before they are reported, for example to remove secrets. */
  readonly sanitize?: Sanitize;
}

/** The function to pass as `inspect` to `createActor`. It uses no XState types, so it fits any XState 5 version. */
export type Inspect = (event: object) => void;

/**
 * Creates an `inspect` function with options. It connects when the first actor starts and keeps retrying while the web
 * UI is not running. It never keeps the process alive or throws into the application.
 * @throws TypeError if `url` is not an HTTP URL
 */
export const createInspect = (options: InspectOptions = {}): Inspect => {
  refuseUnknownOptions('createInspect', options, inspectOptions);
  const { url, name, sanitize } = options;
  const address = resolveWebUiUrl(url);
  if (address === undefined) return () => {};
  if (isNode && process.env.NODE_ENV === 'production')
    emitWarningOnce(
      'ISOCHRON_INSPECTOR_IN_PRODUCTION',
      'The inspector',
      'is enabled in production, so the web UI can send events to your actors. Remove it, or omit `url` and set ISOCHRON_VIZ=off.',
    );
  let connection: InspectorConnection | undefined;
  return (event) => {
    connection ??= new InspectorConnection(address, describeProcess(name), sanitize);
    connection.observe(event as InspectionEvent);
  };
};

// ── Detecting the environment (Node.js or browser) ──

const defaultUrl = 'http://127.0.0.1:4290';
const nameLengthMax = 256;
const expectedUrlMessage = `expected an HTTP address such as ${defaultUrl}`;

/** The browser globals that this module reads. */
interface BrowserGlobals {
  readonly document?: { readonly title: string };
  readonly location?: { readonly host: string; readonly pathname: string };
}

const browser = globalThis as BrowserGlobals;
const isNode = typeof process !== 'undefined' && typeof process.versions?.node === 'string';

/**
 * Returns the web UI's URL, or undefined if inspection is disabled.
 * @throws TypeError if `explicitUrl` is not an HTTP URL
 */
const resolveWebUiUrl = (explicitUrl: string | undefined): string | undefined => {
  if (explicitUrl !== undefined) {
    const url = parseHttpOrigin(explicitUrl);
    if (url === undefined) throw new TypeError(`url: ${expectedUrlMessage}, got '${explicitUrl}'`);
    return url;
  }
  const fromEnv = isNode ? process.env.ISOCHRON_VIZ : undefined;
  if (fromEnv === undefined || fromEnv === '') return defaultUrl;
  if (fromEnv === 'off') return undefined;
  const url = parseHttpOrigin(fromEnv);
  // Only warn, because an invalid environment variable must not crash the inspected application.
  if (url === undefined) process.emitWarning(`ISOCHRON_VIZ: ${expectedUrlMessage}, or off; got '${fromEnv}'`);
  return url;
};

const parseHttpOrigin = (text: string): string | undefined =>
  /^http:\/\/[^/]/.test(text) && URL.canParse(text) ? new URL(text).origin : undefined;

const describeProcess = (name: string | undefined): Program => {
  const runtimeFields = isNode ? { runtime: 'node', pid: process.pid, tellsEnd: true } : { runtime: 'browser' };
  return {
    id: randomId(),
    name: (name ?? defaultName()).slice(0, nameLengthMax),
    ...runtimeFields,
    startedAtMs: Date.now(),
  };
};

const defaultName = (): string => {
  const { document, location } = browser;
  if (document !== undefined && location !== undefined) return document.title || `${location.host}${location.pathname}`;
  return isNode ? (process.argv[1]?.split(/[\\/]/).at(-1) ?? 'node') : 'program';
};

/** Returns an ID for this run. `crypto.randomUUID` is not available on pages served without TLS. */
const randomId = (): string =>
  Array.from({ length: 2 }, () => Math.random().toString(36).slice(2, 8).padEnd(6, '0')).join('');

/** An inspector with default options. Use it as `createActor(machine, { inspect })`. */
export const inspect: Inspect = createInspect();
