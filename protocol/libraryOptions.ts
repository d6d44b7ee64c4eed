/**
 * The known option names of public functions, by which `optionNames.ts` refuses unknown options. These functions
 * run in a browser or without the runtime, so they cannot use `runtime/options/table.ts`. Each list is a separate
 * export, so that bundlers can drop unused ones. `synonyms` are likely wrong names, for which the error suggests that
 * option.
 */

export const deadlineOptions = { what: {}, signal: {} };

export const clientOptions = { login: {}, nats: { synonyms: ['servers', 'url'] }, node: {}, startOffline: {} };
export const clientCallOptions = { node: {}, timeoutMs: { synonyms: ['withinMs'] }, signal: {} };
export const tokenVerifierOptions = { maxAgeMs: {} };
export const serviceOptions = { timeoutMs: { synonyms: ['withinMs'] }, signal: {} };
export const connectOptions = { fetch: {} };
export const remoteRequestOptions = { id: { synonyms: ['idempotencyKey'] }, withinMs: { synonyms: ['timeoutMs'] } };
export const inspectOptions = { url: {}, name: {}, sanitize: {} };

export const serverTrustOptions = { ca: {}, pins: {} };
export const deliveryClientOptions = {
  key: {},
  transport: {},
  timeoutMs: {},
  retries: {},
  totalMs: {},
  pauseMs: {},
  log: {},
  logLevel: {},
  clock: {},
  random: {},
};

export const iqCsiOptions = { trainingPattern: {}, correlationMin: {} };

export const syncManagerOptions = {
  chain: {},
  validators: {},
  systemKey: {},
  format: {},
  after: {},
  link: {},
  state: {},
  database: {},
  consensus: {},
  config: {},
  prepare: {},
  onApplied: {},
  onProgress: {},
  peerBytesPerSecond: {},
  compression: {},
  store: {},
  log: {},
  metrics: {},
  world: {},
};
