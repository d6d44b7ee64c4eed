/**
 * The option names of the public functions that cannot load `runtime/options/table.ts`, because they run in a browser or
 * without the runtime. Each list is a separate export, so that a bundle contains only its own.
 */

export const deadlineOptions = { what: {}, signal: {} };

export const clientOptions = { login: {}, nats: { synonyms: ['servers', 'url'] }, node: {} };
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
