/**
 * Loads cbor-x and its native addon on first use. This file is CommonJS, because only a plain `require` is synchronous
 * and is also followed by an application's bundler. The build copies it unchanged.
 */
exports.loadCbor = () => require('cbor-x');
