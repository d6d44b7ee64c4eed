/**
 * Loads pino on first use, because its thirty files would slow every import. This file is CommonJS for the same reason
 * as protocol/loadCbor.cjs.
 */
exports.loadPino = () => require('pino');
